package replica

import "fmt"

// absorbBytes is the size of the steps in which Absorb copies.
const absorbBytes = 1 << 20

// Absorb merges everything that another replica of the same partition has into r, exactly as a full
// transfer from it would. It abandons a transfer that is in progress.
func (r *Replica) Absorb(from *Replica) error {
	if from.clock.Len() == 0 {
		return nil
	}
	plan, in := from.Plan(r.self, r.clock, true), r.Begin()
	for done := false; !done; {
		a, err := from.wholeAnswer(plan, r.Ask(in, absorbBytes))
		if err == nil {
			_, done, err = r.TakeUnsorted(in, a)
		}
		if err != nil {
			r.Abandon(in)
			return fmt.Errorf("absorb a replica: %w", err)
		}
	}
	for r.Tidy() {
		continue
	}
	return nil
}

// wholeAnswer answers a question as a receiver would decode it, in memory of its own.
func (r *Replica) wholeAnswer(plan *Plan, q Question) (_ *Answer, err error) {
	a := NewAnswer(q)
	for more := true; more; {
		if more, err = r.Answer(plan, q, a, absorbBytes); err != nil {
			return nil, err
		}
	}
	return ParseAnswer(a.AppendBinary(nil))
}
