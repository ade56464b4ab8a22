package engine

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

const (
	// maxHomeBytes bounds the keys and values of a batch for homes, and the objects that travel with
	// a frame: together they have to fit into a payload.
	maxHomeBytes = 24 << 20
	// resendAfter is the pause after which a small frame counts as lost. Each byte adds a microsecond.
	resendAfter = 200 * time.Millisecond
)

// piggyback carries objects between homes and those who ask them, beside the mutations.
type piggyback struct {
	*env

	members    *membership
	retirement *retirement
	outgoing   *outgoing
	audit      *audit
}

// pack returns the objects of those keys of which a member may lack something.
func (pb piggyback) pack(table string, epoch uint64, keys []string, to clock.Actor) (out []mutationGroup) {
	t, err := pb.store.tableAt(table, epoch)
	if err != nil || t.options.Local {
		return nil
	}
	var byPart [Partitions][]string
	for _, key := range keys {
		i := t.partition(key).id.Index
		byPart[i] = append(byPart[i], key)
	}
	room := maxHomeBytes
	for i, p := range t.parts {
		if len(byPart[i]) == 0 || room <= 0 || pb.audit.withholds(p) {
			continue
		}
		p.view(func(r *replica.Replica) {
			if news := slices.DeleteFunc(byPart[i], func(key string) bool { return r.KnowsKey(to, key) }); len(news) > 0 {
				out = append(out, mutationGroup{ID: p.id, Delta: r.Pack(news, room).AppendBinary(nil)})
				room -= len(out[len(out)-1].Delta)
			}
		})
	}
	return out
}

// join takes objects of a member. Without knowing its seals it cannot: the frame has to come again.
func (pb piggyback) join(from clock.Actor, records uint64, objects []mutationGroup) (joined bool, err error) {
	if !pb.retirement.knowsRetirementsOf(from, records) {
		return false, nil
	}
	for _, g := range objects {
		if err := pb.outgoing.applyGroup(g); err != nil {
			return false, err
		}
	}
	return true, nil
}

// transmit sends a frame at once, as mutations are: whoever gets it has it. It returns how long it may
// take. Large ones do not hold heartbeats up.
func (pb piggyback) transmit(to clock.Actor, kind frameKind, msg any) time.Duration {
	f := Transmit{To: to.String(), Lane: LaneFast, Payload: pb.codec.frame(kind, msg), early: true}
	if len(f.Payload) > frameBytes {
		f.Lane = LaneBulk
	}
	pb.do(f)
	return time.Duration(len(f.Payload)) * time.Microsecond
}

func keysOf(ws []replica.Write) []string {
	keys := make([]string, len(ws))
	for i, w := range ws {
		keys[i] = w.Key
	}
	return keys
}
