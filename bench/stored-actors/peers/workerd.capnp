# The command line sets the socket's address and the directory of the objects.
using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  sockets = [(name = "http", http = (), service = "main")],
  services = [
    (name = "disk", disk = (writable = true)),
    (name = "main", worker = .worker),
  ],
);

const worker :Workerd.Worker = (
  modules = [
    (name = "workerd.js", esModule = embed "workerd.js"),
    (name = "unit.js", esModule = embed "unit.js"),
  ],
  compatibilityDate = "2026-12-11",
  durableObjectNamespaces = [(className = "Unit", uniqueKey = "unit", enableSql = true)],
  durableObjectStorage = (localDisk = "disk"),
  bindings = [(name = "UNITS", durableObjectNamespace = "Unit")],
);
