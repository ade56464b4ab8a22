package httpwire

import (
	"cmp"
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// TableOptionsJSON is the body of a request that creates or alters a table.
type TableOptionsJSON struct {
	kv.TableOptions

	Owned  *kv.Grace        `json:"owned"`
	Shards *shardPolicyJSON `json:"shards" strict:"nonnull"`
}

// shardPolicyJSON is a kv.ShardPolicy in a request. It tells 0 from an absent field, because the store
// would ignore a 0 that was meant as "no limit".
type shardPolicyJSON struct {
	Min       *int   `json:"min" strict:"nonnull"`
	Max       *int   `json:"max" strict:"nonnull"`
	Separator string `json:"separator" strict:"nonempty"`
	Keys      *int64 `json:"keys" strict:"nonnull"`
	Bytes     *int64 `json:"bytes" strict:"nonnull"`
	Load      *int64 `json:"load" strict:"nonnull"`
}

func (j shardPolicyJSON) Policy() (kv.ShardPolicy, error) {
	p := kv.ShardPolicy{Separator: j.Separator}
	if j == (shardPolicyJSON{}) {
		return p, fmt.Errorf(`%w: shards is empty: give a field such as "max", or leave it out`, ErrBadRequest)
	}
	err := cmp.Or(setPolicyField("min", &p.Min, j.Min), setPolicyField("max", &p.Max, j.Max),
		setPolicyField("keys", &p.Keys, j.Keys), setPolicyField("bytes", &p.Bytes, j.Bytes), setPolicyField("load", &p.Load, j.Load))
	return p, err
}

func setPolicyField[T int | int64](name string, field, given *T) error {
	if given == nil {
		return nil
	}
	if *field = *given; *given == 0 {
		return fmt.Errorf("%w: shards.%s is 0: give a positive number, or leave it out; %d turns a limit off", ErrBadRequest, name, kv.NoShardLimit)
	}
	return nil
}

// keyRangeJSON is a range of keys, whose bounds need not be UTF-8. An empty bound means unbounded.
type keyRangeJSON struct {
	From       *text  `json:"from,omitempty"`
	FromBase64 []byte `json:"from_base64,omitempty"`
	To         *text  `json:"to,omitempty"`
	ToBase64   []byte `json:"to_base64,omitempty"`
}

func newKeyRangeJSON(from, to string) (j keyRangeJSON) {
	j.From, j.FromBase64 = splitBytes([]byte(from))
	j.To, j.ToBase64 = splitBytes([]byte(to))
	return j
}

func (j keyRangeJSON) bounds() (from, to string, _ error) {
	lower, lowerErr := joinBytes("from", j.From, j.FromBase64)
	upper, upperErr := joinBytes("to", j.To, j.ToBase64)
	return string(lower), string(upper), cmp.Or(lowerErr, upperErr)
}

// ShardsJSON is the list of a table's shards.
type ShardsJSON struct {
	Shards []ShardJSON `json:"shards"`
}

// ShardJSON is a kv.Shard.
type ShardJSON struct {
	keyRangeJSON

	ID       string         `json:"id"`
	Keys     int64          `json:"keys"`
	Bytes    int64          `json:"bytes"`
	Load     int64          `json:"load"`
	Copies   []kv.ShardCopy `json:"copies"`
	Activity string         `json:"activity,omitempty"`
	Problem  string         `json:"problem,omitempty"`
}

// NewShardsJSON encodes a table's shards.
func NewShardsJSON(shards []kv.Shard) ShardsJSON {
	j := ShardsJSON{Shards: make([]ShardJSON, len(shards))}
	for i, s := range shards {
		j.Shards[i] = ShardJSON{
			keyRangeJSON: newKeyRangeJSON(s.From, s.To), ID: s.ID, Keys: s.Keys, Bytes: s.Bytes, Load: s.Load,
			Copies: OrEmpty(s.Copies), Activity: s.Activity, Problem: s.Problem,
		}
	}
	return j
}

// Shard converts j to a kv.Shard.
func (j ShardJSON) Shard() (kv.Shard, error) {
	from, to, err := j.bounds()
	return kv.Shard{
		ID: j.ID, From: from, To: to, Keys: j.Keys, Bytes: j.Bytes, Load: j.Load, Copies: j.Copies, Activity: j.Activity, Problem: j.Problem,
	}, err
}

// RecoveryJSON is a kv.Recovery in JSON.
type RecoveryJSON struct {
	kv.Recovery

	Ranges []recoveredRangeJSON `json:"ranges,omitempty"`
}

type recoveredRangeJSON struct {
	keyRangeJSON

	Table string `json:"table"`
	Node  string `json:"node,omitempty"`
}

// NewRecoveryJSON encodes the plan or the result of a recovery.
func NewRecoveryJSON(r kv.Recovery) RecoveryJSON {
	j := RecoveryJSON{Recovery: r}
	j.Lost = OrEmpty(r.Lost)
	for _, part := range r.Ranges {
		j.Ranges = append(j.Ranges, recoveredRangeJSON{keyRangeJSON: newKeyRangeJSON(part.From, part.To), Table: part.Table, Node: part.Node})
	}
	return j
}

// Decode converts j to a kv.Recovery.
func (j RecoveryJSON) Decode() (kv.Recovery, error) {
	r := j.Recovery
	for _, part := range j.Ranges {
		from, to, err := part.bounds()
		if err != nil {
			return r, err
		}
		r.Ranges = append(r.Ranges, kv.RecoveredRange{Table: part.Table, From: from, To: to, Node: part.Node})
	}
	return r, nil
}
