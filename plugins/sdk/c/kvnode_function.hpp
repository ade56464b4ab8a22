// What a plugin with functions in C++ includes. A complete command, which stores its argument and replies with the old value:
//
//     #include "kvnode_function.hpp"
//
//     static kvnode::Answer swap(kvnode::Call &c) {
//         kvnode::Bytes old = c[0].value();
//         c[0].set(c.arg());
//         return kvnode::reply(old);
//     }
//
//     KVNODE_COMMAND(swap)
//
// kvnode_function.h says what a function may do. Make new values in a kvnode::Buffer, whose bytes outlive the function.
#ifndef KVNODE_FUNCTION_HPP
#define KVNODE_FUNCTION_HPP

#include "kvnode.hpp"
#include "kvnode_function.h"

namespace kvnode {

// Record refers to one key of a call. If it is changed several times, the last change counts.
class Record {
public:
	explicit Record(kv_record *r) : r_(r) {}
	Bytes key() const { return Bytes(r_->key, r_->key_len); }
	Bytes value() const { return Bytes(r_->value, r_->value_len); }

	// absent says that the key does not exist, which is different from an empty value.
	bool absent() const { return r_->absent; }

	// ttl_ms is the time left until the key expires; 0 if it never does.
	uint64_t ttl_ms() const { return r_->ttl_ms; }

	// set stores a value. An existing key keeps its expiry time, and a new one gets the table's time to live.
	void set(Bytes value) { kv_record_set(r_, value.data, value.size); }

	// set_with_ttl stores a value that expires after ttl_ms milliseconds, or never if that is 0.
	void set_with_ttl(Bytes value, uint64_t ttl_ms) { kv_record_set_with_ttl(r_, value.data, value.size, ttl_ms); }

	// remove deletes the key.
	void remove() { kv_record_delete(r_); }

private:
	kv_record *r_;
};

// Call is a function's input: an argument, and 1 to 64 records in the caller's order.
class Call {
public:
	explicit Call(kv_call *c) : c_(c) {}
	Bytes arg() const { return Bytes(c_->arg, c_->arg_len); }
	uint32_t size() const { return c_->n; }
	Record operator[](uint32_t i) const { return Record(&c_->record[i]); }

	// now is the time in Unix milliseconds. It can step back between calls.
	uint64_t now() const { return c_->now; }

	// seed is random for each run.
	uint64_t seed() const { return c_->seed; }

	// frame_bytes is the size of the whole input, the argument, keys and values included.
	uint32_t frame_bytes() const { return c_->size; }

private:
	kv_call *c_;
};

// Answer is a function's result; make one with reply or refuse.
struct Answer {
	int32_t status;
	Bytes bytes;
};

// reply answers the caller, and lets the node store the changes.
inline Answer reply(Bytes bytes = {}) { return {0, bytes}; }
// refuse gives the caller an error with this reason, and discards the changes.
inline Answer refuse(Bytes reason) { return {-1, reason}; }

// serve runs a function, and writes its answer into the frame.
template <typename Function> int32_t serve(kv_call *c, Function function) {
	Call call(c);
	Answer a = function(call);
	return kv_reply(c, a.bytes.data, a.bytes.size), a.status;
}

} // namespace kvnode

#undef KVNODE_COMMAND
#undef KVNODE_QUERY

// KVNODE_COMMAND makes a function from Call to Answer this module's command, which may change its keys.
#define KVNODE_COMMAND(function)                                                                                                                     \
	extern "C" KVNODE_EXPORT("command") int32_t kv_command(kv_call *c) { return kvnode::serve(c, function); }

// KVNODE_QUERY makes such a function this module's query. Changing a key in a query is a trap.
#define KVNODE_QUERY(function)                                                                                                                       \
	extern "C" KVNODE_EXPORT("query") int32_t kv_query(kv_call *c) { return kvnode::serve(c, function); }

#endif
