// Package torture runs a cluster of real processes, injects faults, and checks what the clients saw
// against kvnode's guarantees, in the manner of Jepsen.
//
// Nodes are child processes. All routes between them go through proxies in this process, which can
// cut them. A run is a series of episodes, each a few seconds of concurrent faults. The faults are
// drawn from a seed, but their timing is real, so a run is not exactly repeatable.
//
// For eventual tables, clients write unique values and record what they had read before each write.
// After each episode all faults heal, the clients pause, and a checkpoint follows. All nodes must
// then have the same siblings and return the same view of every key, and package ledger, which has
// the full history, must find no violation.
//
// Other clients, the editors, change JSON documents and a sum in three-way tables (edits.go). At each
// checkpoint, package editcheck verifies that every edit has counted exactly once. They can also
// serve people, who hold entries across faults, and then save them and repeat those saves (saves.go).
//
// Strong tables get the same faults, many of them aimed at the leader, and also lose disks. Their
// clients and checks are in package workload.
//
// Read replicas can follow the nodes in either kind of run. They are killed, suspended and cut off
// during the same episodes (replicas.go). Their clients and checks are in package replicacheck.
//
// Devices get the same faults as replicas, and edit the same documents and sum as the editors (devices.go).
// After the episodes, a device and then its core are killed at each step of a push (devices_push.go).
//
// A run with forms has a workload of its own (forms.go). Package formcheck verifies that the newer change of a field wins.
// It also verifies that whoever loses a change on a board is told (forms_boards.go).
// The documents can be a shop's orders, which a plugin with rules of its own merges (forms_orders.go).
//
// A run inside the fault model has a workload and two faults of its own (model.go).
//
// A run on eventual tables on disk can include a content table (content.go), whose bytes and chunk
// files package contentcheck verifies. After each checkpoint, one node then has bits of its chunks
// flipped or loses its disk.
//
// A run with sites puts a slow link between them (sites.go), gives most eventual tables the scope site,
// and adds the level remote. It has counters, over HTTP and in Redis tables (counters.go), which package
// countcheck verifies. Most of its episodes have one fault of sites (plan_sites.go, inject_sites.go).
//
// Any other run than those with saves, with forms or inside the model ends with rounds of restores, of a table of each kind (restores.go). Their client
// hangs up, or their node is killed or cut off, and package restorecheck verifies that each table is whole.
//
// run.go has the main loop, and strong.go its counterpart for strong tables. plan.go and
// plan_strong.go draw episodes, and inject.go carries them out. cluster.go manages
// the nodes. client.go, watcher.go, traps.go and checkpoint.go are the workload and checks for
// eventual tables.
package torture
