// Field stamps in C++. kvnode_stamps.h has the details.
#ifndef KVNODE_STAMPS_HPP
#define KVNODE_STAMPS_HPP

#include "kvnode.hpp"
#include "kvnode_stamps.h"

namespace kvnode {

// hash hashes a place or a value, with 64-bit FNV-1a.
inline uint64_t hash(Bytes bytes) { return kv_hash(bytes.data, bytes.size); }

// stamp_at returns the stamp of a place, or nullptr.
inline const kv_stamp *stamp_at(const Conflict &c, uint64_t place) { return kv_stamp_at(c.frame(), place); }

// stamps returns the stamps of a conflict, or nullptr if it has none.
inline const kv_stamp_list *stamps(const Conflict &c) { return kv_stamps(c.frame()); }

// Edit is a write whose changes the node asks for.
class Edit {
public:
	explicit Edit(kv_frame *f) : f_(f) {}
	Bytes key() const { return Conflict(f_).key(); }
	Bytes config() const { return Conflict(f_).config(); }

	// base is what the client had read, and value is what it has saved.
	Bytes base() const { return Conflict(f_).base().value(); }
	Bytes value() const { return Conflict(f_)[0].value(); }

	// report lists a change. Only the first KV_MAX_STAMPS count.
	void report(uint64_t place, uint64_t value, kv_change_kind kind = KV_CHANGED) const {
		static kv_change all[KV_MAX_STAMPS];
		uint32_t n = f_->out_len / sizeof *all;
		if (n == KV_MAX_STAMPS) return;
		all[n] = {place, value, kind, 0};
		kv_changes(f_, all, n + 1);
	}

private:
	kv_frame *f_;
};

} // namespace kvnode

// KVNODE_LIST_CHANGES makes the node call a function from Edit to Bytes for each edit. The function returns no bytes,
// or the reason why it cannot list the changes. The edit is then saved without stamps.
#define KVNODE_LIST_CHANGES(function)                                                                                  \
	static int32_t kvnode_list_changes(kv_frame *f) {                                                                  \
		kvnode::Bytes reason = function(kvnode::Edit(f));                                                              \
		return reason.empty() ? 0 : kvnode::answer(f, kvnode::error(reason));                                          \
	}                                                                                                                  \
	KV_LIST_CHANGES(kvnode_list_changes)

#endif
