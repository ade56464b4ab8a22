package redis

// PUBLISH and SPUBLISH. They only record a message, which the server sends after the commit.

import (
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// SwitchMaster is the channel on which Sentinel tells its clients to move to another server.
const SwitchMaster = "+switch-master"

// IsSentinelEvent reports whether a name is one of the channels and patterns to which the clients of
// Sentinel subscribe. Users' messages never reach them: one could send those clients to any address.
func IsSentinelEvent(name string) bool {
	switch name {
	case SwitchMaster, "switch-master", "+sentinel", "+slave", "+slave-reconf-done",
		"+sdown", "-sdown", "[-+]sdown", "+odown", "-odown", "[-+]odown":
		return true
	}
	return false
}

// Message is the effect of a PUBLISH or SPUBLISH.
type Message struct {
	_ struct{} `cbor:",toarray"`

	Channel, Payload []byte
	// ReplyAt is what Position returns. It also marks a sharded message, because older nodes refuse a
	// frame with another field.
	ReplyAt int
}

// shardedBase less its position is the ReplyAt of a sharded message, which is thus below -1.
const shardedBase = -3

// IsSharded reports whether the message is for the subscribers of a shard channel.
func (m Message) IsSharded() bool { return m.ReplyAt < -1 }

// Position returns where the number of receivers must be inserted into the replies, or -1 in a script.
func (m Message) Position() int {
	if m.IsSharded() {
		return shardedBase - m.ReplyAt
	}
	return m.ReplyAt
}

func (m Message) size() int { return 256 + len(m.Channel) + len(m.Payload) }

// Publishes reports whether the command sends a message.
func (c *Command) Publishes() bool { return c.Name == "publish" || c.Name == "spublish" }

func publish(tx *Tx, args [][]byte) Error {
	if IsSentinelEvent(string(args[1])) {
		return "ERR this channel is reserved for Sentinel's events: choose another name"
	}
	return tx.addMessage(args[1], args[2], false)
}

func publishSharded(tx *Tx, args [][]byte) Error {
	return tx.addMessage(args[1], args[2], true)
}

func (tx *Tx) addMessage(channel, payload []byte, isSharded bool) Error {
	m := Message{Channel: channel, Payload: payload, ReplyAt: len(tx.out.Bytes)}
	switch {
	case !tx.batch.MayPublish:
		return `NOPERM the user lacks the role write on the table "pubsub"; 'kvnode user grant' gives it`
	case len(m.Channel) > kv.MaxKeyBytes:
		return Error(fmt.Sprintf("ERR a channel has at most %d bytes", kv.MaxKeyBytes))
	case tx.out == &tx.scriptReply:
		m.ReplyAt = -1
		tx.out.Int(0)
	}
	if isSharded {
		m.ReplyAt = shardedBase - m.ReplyAt
	}
	tx.result.Messages, tx.messageBytes = append(tx.result.Messages, m), tx.messageBytes+m.size()
	return ""
}
