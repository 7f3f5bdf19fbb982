/** The `ws` package. Import this file on demand: a mesh that serves nothing does not need it. */
export { WebSocket, WebSocketServer } from "ws";
