# 136 services, each on its own port. main.js starts a mock for each.
heartbeat: 2s
alerts:
  - { url: "http://127.0.0.1:18000/alerts", format: text } # main.js prints what it gets there
remote-kinds:
  service:
    http:
      health: /health
      members:
        auth: http://127.0.0.1:18001
        billing: http://127.0.0.1:18002
        catalog: http://127.0.0.1:18003
        checkout:
          url: http://127.0.0.1:18004
          restart: [node, restart.js, "{key}"] # for a container: [docker, restart, "{key}"]
          startup: 5s
        gateway: http://127.0.0.1:18005
        ledger: http://127.0.0.1:18006
        legacy: http://127.0.0.1:18007
        mail: http://127.0.0.1:18008
        search: http://127.0.0.1:18009
        storage: http://127.0.0.1:18010
        vision-1:
          url: http://127.0.0.1:18011
          capabilities: [inference]
          tags: { room: lab }
          impedance-class: CLASS_D_GPU
        vision-2:
          url: http://127.0.0.1:18012
          capabilities: [inference]
          tags: { room: lab }
          impedance-class: CLASS_D_GPU
        vision-3:
          url: http://127.0.0.1:18013
          capabilities: [inference]
          tags: { room: lab }
          impedance-class: CLASS_D_GPU
        vision-4:
          url: http://127.0.0.1:18014
          capabilities: [inference]
          tags: { room: lab }
          impedance-class: CLASS_D_GPU
        api-1: http://127.0.0.1:18015
        api-2: http://127.0.0.1:18016
        api-3: http://127.0.0.1:18017
        api-4: http://127.0.0.1:18018
        api-5: http://127.0.0.1:18019
        api-6: http://127.0.0.1:18020
        api-7: http://127.0.0.1:18021
        api-8: http://127.0.0.1:18022
        api-9: http://127.0.0.1:18023
        api-10: http://127.0.0.1:18024
        api-11: http://127.0.0.1:18025
        api-12: http://127.0.0.1:18026
        api-13: http://127.0.0.1:18027
        api-14: http://127.0.0.1:18028
        api-15: http://127.0.0.1:18029
        api-16: http://127.0.0.1:18030
        api-17: http://127.0.0.1:18031
        api-18: http://127.0.0.1:18032
        api-19: http://127.0.0.1:18033
        api-20: http://127.0.0.1:18034
        api-21: http://127.0.0.1:18035
        api-22: http://127.0.0.1:18036
        api-23: http://127.0.0.1:18037
        api-24: http://127.0.0.1:18038
        api-25: http://127.0.0.1:18039
        api-26: http://127.0.0.1:18040
        api-27: http://127.0.0.1:18041
        api-28: http://127.0.0.1:18042
        api-29: http://127.0.0.1:18043
        api-30: http://127.0.0.1:18044
        api-31: http://127.0.0.1:18045
        api-32: http://127.0.0.1:18046
        api-33: http://127.0.0.1:18047
        api-34: http://127.0.0.1:18048
        api-35: http://127.0.0.1:18049
        api-36: http://127.0.0.1:18050
        api-37: http://127.0.0.1:18051
        api-38: http://127.0.0.1:18052
        api-39: http://127.0.0.1:18053
        api-40: http://127.0.0.1:18054
        cache-1: http://127.0.0.1:18055
        cache-2: http://127.0.0.1:18056
        cache-3: http://127.0.0.1:18057
        cache-4: http://127.0.0.1:18058
        cache-5: http://127.0.0.1:18059
        cache-6: http://127.0.0.1:18060
        cache-7: http://127.0.0.1:18061
        cache-8: http://127.0.0.1:18062
        cache-9: http://127.0.0.1:18063
        cache-10: http://127.0.0.1:18064
        cache-11: http://127.0.0.1:18065
        cache-12: http://127.0.0.1:18066
        cache-13: http://127.0.0.1:18067
        cache-14: http://127.0.0.1:18068
        cache-15: http://127.0.0.1:18069
        cache-16: http://127.0.0.1:18070
        crawler-1: http://127.0.0.1:18071
        crawler-2: http://127.0.0.1:18072
        crawler-3: http://127.0.0.1:18073
        crawler-4: http://127.0.0.1:18074
        crawler-5: http://127.0.0.1:18075
        crawler-6: http://127.0.0.1:18076
        crawler-7: http://127.0.0.1:18077
        crawler-8: http://127.0.0.1:18078
        crawler-9: http://127.0.0.1:18079
        crawler-10: http://127.0.0.1:18080
        crawler-11: http://127.0.0.1:18081
        crawler-12: http://127.0.0.1:18082
        crawler-13: http://127.0.0.1:18083
        crawler-14: http://127.0.0.1:18084
        crawler-15: http://127.0.0.1:18085
        crawler-16: http://127.0.0.1:18086
        crawler-17: http://127.0.0.1:18087
        crawler-18: http://127.0.0.1:18088
        crawler-19: http://127.0.0.1:18089
        crawler-20: http://127.0.0.1:18090
        crawler-21: http://127.0.0.1:18091
        crawler-22: http://127.0.0.1:18092
        crawler-23: http://127.0.0.1:18093
        crawler-24: http://127.0.0.1:18094
        queue-1: http://127.0.0.1:18095
        queue-2: http://127.0.0.1:18096
        queue-3: http://127.0.0.1:18097
        queue-4: http://127.0.0.1:18098
        queue-5: http://127.0.0.1:18099
        queue-6: http://127.0.0.1:18100
        queue-7: http://127.0.0.1:18101
        queue-8: http://127.0.0.1:18102
        queue-9: http://127.0.0.1:18103
        queue-10: http://127.0.0.1:18104
        sensor-1: http://127.0.0.1:18105
        sensor-2: http://127.0.0.1:18106
        sensor-3: http://127.0.0.1:18107
        sensor-4: http://127.0.0.1:18108
        sensor-5: http://127.0.0.1:18109
        sensor-6: http://127.0.0.1:18110
        sensor-7: http://127.0.0.1:18111
        sensor-8: http://127.0.0.1:18112
        sensor-9: http://127.0.0.1:18113
        sensor-10: http://127.0.0.1:18114
        sensor-11: http://127.0.0.1:18115
        sensor-12: http://127.0.0.1:18116
        sensor-13: http://127.0.0.1:18117
        sensor-14: http://127.0.0.1:18118
        sensor-15: http://127.0.0.1:18119
        sensor-16: http://127.0.0.1:18120
        sensor-17: http://127.0.0.1:18121
        sensor-18: http://127.0.0.1:18122
        sensor-19: http://127.0.0.1:18123
        sensor-20: http://127.0.0.1:18124
        sensor-21: http://127.0.0.1:18125
        sensor-22: http://127.0.0.1:18126
        sensor-23: http://127.0.0.1:18127
        sensor-24: http://127.0.0.1:18128
        sensor-25: http://127.0.0.1:18129
        sensor-26: http://127.0.0.1:18130
        sensor-27: http://127.0.0.1:18131
        sensor-28: http://127.0.0.1:18132
        sensor-29: http://127.0.0.1:18133
        sensor-30: http://127.0.0.1:18134
        sensor-31: http://127.0.0.1:18135
        sensor-32: http://127.0.0.1:18136
