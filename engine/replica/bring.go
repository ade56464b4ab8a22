package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Bring adds versions of a key that another replica had, of which nobody else knows: as new ones of this replica, with the stamps that they had, beside those
// that stand here. One that readers could not tell from a version that stands is left out. It returns the dots of the others.
func (r *Replica) Bring(key string, vs []Version) []clock.Dot { return r.bring(key, vs, true) }

// AddSibling is Bring for one version, which it adds even if an equal one exists.
func (r *Replica) AddSibling(key string, v Version) clock.Dot {
	return r.bring(key, []Version{v}, false)[0]
}

func (r *Replica) bring(key string, vs []Version, skipsEqual bool) []clock.Dot {
	old, _ := r.objects.get(key)
	next := Object{Versions: old.Versions, Context: old.Context}
	var dots []clock.Dot
	for _, v := range vs {
		if skipsEqual && slices.ContainsFunc(next.Versions, v.Equals) {
			continue
		}
		v.Dot, v.Past = r.newDot(key), nil
		next.Versions = withVersion(next.Versions, v)
		dots = append(dots, v.Dot)
	}
	if len(dots) == 0 {
		return nil
	}
	r.swap(old, next)
	for _, d := range dots {
		r.outbox.add(old.at, d, false)
	}
	return dots
}
