# The supervision tree. `npm start` runs it with a prompt, and main.js reads it too.
agent: ./plant.js
tree:
  line:
    # line-1 and line-2. Raise this to add a line.
    clusters: 2
    # A crash also restarts the agents that are listed later, so all pumps restart with their gateway.
    strategy: rest-for-one
    agents:
      gateway: 1
      pump: 3
# Cascades that repeat. A pump that has missed one catches up until the next.
schedules:
  night:
    cron: "0 22 * * *"
    timeZone: UTC
    select: pump
    payload: { type: set-speed, speed: 1 }
