# The keys are the flags of "kvnode start"; "kvnode start --help" lists them.
# "systemctl reload kvnode" reads secrets, certificates and users again.
# Everybody on this machine can read this file: keep secrets in files of their own.

data: /var/lib/kvnode
# By default the node counts on all of the machine's memory. Set this if it shares the machine; see docs/operations/memory.md#size-a-node.
# max-memory: 2GiB

# Only this machine reaches these addresses. Before you open them to a network, read
# security.md and routes.md in /usr/share/doc/kvnode/docs/operations.
http: 127.0.0.1:7070
route: 127.0.0.1:6222
# resp: 127.0.0.1:6379

# name: a
# The region or zone of this node, if the cluster has several.
# site: eu
# In a cluster: the same list on all machines. A node that has lost its disk waits for the others.
# join: [a.example.com:6222, b.example.com:6222, c.example.com:6222]
# cluster-secret-file: /etc/kvnode/cluster.secret

# For a read replica, remove data and route, and name some nodes instead; see docs/guides/read-replicas.md.
# With data, the replica is a device, which also works offline. Its directory must not have been a node's.
# follow: [a.example.com:7070, b.example.com:7070]
