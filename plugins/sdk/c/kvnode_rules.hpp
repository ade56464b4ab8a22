// Rules of your own in C++. kvnode_rules.h has the details.
#ifndef KVNODE_RULES_HPP
#define KVNODE_RULES_HPP

#include "kvnode.hpp"
#include "kvnode_rules.h"

namespace kvnode {

// Place is a value that both sides have changed. It is false in an if when the conflict has whole values.
class Place {
public:
	explicit Place(const Conflict &c) : p_(kv_place_of(c.frame())) {}
	explicit operator bool() const { return p_ != nullptr; }

	// rule is the path as the rules have it, and pointer the JSON Pointer of the value in the result.
	Bytes rule() const { return Bytes(p_->rule, p_->rule_len); }
	Bytes pointer() const { return Bytes(p_->pointer, p_->pointer_len); }

	// merged is json-merge's result, which keep takes.
	Bytes merged() const { return Bytes(p_->merged, p_->merged_len); }

private:
	const kv_place *p_;
};

} // namespace kvnode

#endif
