// Package erasure decides which values of a key are erased.
//
// A delete is not enough to erase a record. An open form, an offline device or a member on the other side of a
// network split still has the value, and an edit of one field would bring all of it back. The time of that edit
// says nothing, since it may be long after the erasure. What counts is when the edited value was created.
//
// # Marks and creation times
//
// An erasure leaves a permanent [Mark] with its time, under a hash of the key or prefix ([Name]). Every value has a
// creation time, which its edits inherit, and which a causal context carries to the client and back.
//
//	Invariant: a value is erased if and only if its creation time is before the latest mark of its key.
//
// A node refuses an edit of such a value. It also removes such a version whenever it finds one: when the mark
// arrives, and when the version does.
//
// Nearly all values were created [LongAgo], which takes no space. A version stores a later time, in its
// [Provenance], in only two cases:
//
//   - Its key has a mark. The creation time is then that of the mark, so no clock decides.
//   - It was created while a member was absent, which may have erased the key or its prefix. The creation time is
//     then the cluster time, so the value survives an erasure that came before it.
//
// # Scopes
//
// Removing is safe only if every writer has kept these rules. The nodes of a cluster that began separately have
// not, nor have those of an earlier release. So a mark has the [Scope] in which it was made, and the cluster's scope
// changes when it meets such a node. A mark of another scope, or from a backup, removes nothing. It still refuses
// edits of what was read before it.
//
// # Unknown creation times
//
// Once a key has a mark, a node refuses an edit if it cannot tell when the edited value was created. That happens if
// the value was read in a separate cluster, or if a device created it in a write that you have discarded as diverged.
//
// A device of an earlier release sends some edits without a context. If the key has a mark, such an edit passes only
// if its base is the key's current value.
package erasure

// Design decisions.
//
// Why does an erasure compare creation times?
//
// An edit of an erased value may be made months later, so its own time says nothing. A counter of erasures would do
// for one key. But after a prefix is erased, it would also remove every new key that the other side of a network
// split creates there. This is the one place where a clock decides, and only about keys that are created while a
// member is absent.
