package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Bring imports versions of a key from a replica that no other member knows, such as that of a
// standalone node. They get new dots, keep their timestamps and become siblings of the current
// versions. A version that readers could not tell from a current one is skipped. Bring returns the
// new dots.
func (r *Replica) Bring(key string, vs []Version) []clock.Dot { return r.bring(key, vs, true) }

// AddSibling is like Bring for one version, but adds it even if an equal one exists.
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
