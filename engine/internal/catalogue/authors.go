package catalogue

import (
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// KeyAuthors is the prefix of the Authors records, followed by an actor. Levels before 13
// ignore them.
const KeyAuthors = "u/"

// Authors says who has made the writes of one actor. It is kept as long as the actor's retirement record.
type Authors struct {
	_    struct{} `cbor:",toarray"`
	Node string
	// Users has the user of each replica.Tag, from 1. It only grows.
	Users []string
}

func (f *Facts) learnAuthors(actor string, versions []replica.Version) {
	if a, err := clock.ParseActor(actor); err == nil {
		put(f.Authors, a, versions, f.codec, func(winner, other Authors) bool { return len(winner.Users) > len(other.Users) })
	}
}
