package strong

import "time"

// wakeTimer is a timer that is never put off or stopped, which would cost more than a step too many.
type wakeTimer struct {
	timer *time.Timer
	// due is when it rings, or 0.
	due time.Duration
}

func newWakeTimer() wakeTimer { return wakeTimer{timer: time.NewTimer(0), due: 1} }

// set makes it ring at some time, or sooner.
func (a *wakeTimer) set(due, now time.Duration) {
	if a.due == 0 || due < a.due {
		a.due = due
		a.timer.Reset(due - now)
	}
}

// fired takes note that the timer has fired, and adds that to the inputs of a step.
func (a *wakeTimer) fired(inputs []Input) []Input {
	a.due = 0
	return append(inputs, Woken{})
}
