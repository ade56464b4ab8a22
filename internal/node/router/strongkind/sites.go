package strongkind

import (
	"context"

	"github.com/kvnode/kvnode/engine"
)

// noteSites tells the member about the sites.
func (k *Kind) noteSites(e *engine.Engine) {
	if members, err := e.Members(context.Background()); err == nil { // it does not wait
		k.slot.NoteSites(members)
	}
}
