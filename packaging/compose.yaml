# Three nodes on one machine, for development; see docs/operations/containers.md#compose.
# They have no users and no TLS, so their ports are published only on loopback: HTTP on 7070 to 7072, and Redis on 6380 to 6382.
# Run read replicas and `kvnode cluster health` inside the Compose network. They connect to each node by its name, which the host cannot resolve.
name: kvnode

x-node: &node
  image: kvnode:local
  pull_policy: never
  environment:
    KVNODE_HTTP: 0.0.0.0:7070
    KVNODE_RESP: 0.0.0.0:6379
    KVNODE_ROUTE: 0.0.0.0:6222
    KVNODE_JOIN: a:6222,b:6222,c:6222
    KVNODE_DATA: /data
    KVNODE_INSECURE: "true"
    # Without this, each of the three nodes would count on the whole machine.
    KVNODE_MAX_MEMORY: 2GiB
  healthcheck:
    # This checks the whole cluster: while one node is down, all are unhealthy but keep running.
    test: [CMD, kvnode, cluster, health]
    interval: 5s
    timeout: 15s
    start_period: 1m
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  tmpfs: ["/tmp:mode=1777"]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  a:
    <<: *node
    command: [start, --name=a, "--advertise=a:6222"]
    ports: ["127.0.0.1:7070:7070", "127.0.0.1:6380:6379"]
    volumes: ["a:/data"]
  b:
    <<: *node
    command: [start, --name=b, "--advertise=b:6222"]
    ports: ["127.0.0.1:7071:7070", "127.0.0.1:6381:6379"]
    volumes: ["b:/data"]
  c:
    <<: *node
    command: [start, --name=c, "--advertise=c:6222"]
    ports: ["127.0.0.1:7072:7070", "127.0.0.1:6382:6379"]
    volumes: ["c:/data"]

volumes:
  a:
  b:
  c:
