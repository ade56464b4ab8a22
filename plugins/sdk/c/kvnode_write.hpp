// Refusing a write in C++. kvnode_write.h has the details.
#ifndef KVNODE_WRITE_HPP
#define KVNODE_WRITE_HPP

#include "kvnode.hpp"
#include "kvnode_write.h"

namespace kvnode {

// Field is a place in a JSON document, with its JSON before and after a write. That is empty where it is absent.
struct Field {
	Bytes pointer, before, after;
};

// Write is what a check decides about.
class Write {
public:
	explicit Write(const kv_frame *f) : f_(f), w_(kv_write_of(f)) {}
	Bytes key() const { return Bytes(f_->key, f_->key_len); }
	Bytes config() const { return Bytes(f_->arg, f_->arg_len); }

	// now is the node's time in Unix milliseconds.
	uint64_t now() const { return f_->now; }

	// before is false in an if when the key is created, and after when it is deleted.
	Version before() const { return Version(kv_before(f_)); }
	Version after() const { return Version(kv_after(f_)); }

	Bytes user() const { return Bytes(w_->user, w_->user_len); }
	Bytes role() const { return Bytes(w_->role, w_->role_len); }
	Bytes claims() const { return Bytes(w_->claims, w_->claims_len); }
	bool is_end_user() const { return w_->is_end_user; }

	// changed reports whether the value at a JSON Pointer may have changed. See kv_changed.
	bool changed(const char *pointer) const { return kv_changed(f_, pointer); }
	uint32_t num_changes() const { return w_->num_changes; }
	Field change(uint32_t i) const { return field(&w_->field[i]); }

	// member returns the top-level member with a pointer such as "/status", or an empty Field if it is not listed.
	// If num_members is 0, the values may still have it.
	Field member(const char *pointer) const { return field(kv_member(f_, pointer)); }
	uint32_t num_members() const { return w_->num_members; }

private:
	Field field(const kv_field *at) const {
		if (!at) return {};
		Bytes before(kv_field_before(f_, at), at->before_len), after(kv_field_after(f_, at), at->after_len);
		return {Bytes(at->pointer, at->pointer_len), before, after};
	}

	const kv_frame *f_;
	const kv_write *w_;
};

} // namespace kvnode

// KVNODE_CHECK_WRITE makes the node call a function from Write to Bytes before it accepts a write. The function
// returns the reason for refusing it, or no bytes to accept it.
#define KVNODE_CHECK_WRITE(function)                                                                                   \
	static int32_t kvnode_check_write(kv_frame *f) {                                                                   \
		kvnode::Bytes reason = function(kvnode::Write(f));                                                             \
		return reason.empty() ? 0 : kvnode::answer(f, kvnode::error(reason));                                          \
	}                                                                                                                  \
	KV_CHECK_WRITE(kvnode_check_write)

#endif
