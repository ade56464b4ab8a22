package strong

import "time"

// wakeTimer wakes the event loop. It is only ever moved earlier, never postponed or stopped,
// because an unnecessary step is cheaper than resetting the timer.
type wakeTimer struct {
	timer *time.Timer
	// due is when the timer fires, or 0 if it is not running.
	due time.Duration
}

func newWakeTimer() wakeTimer { return wakeTimer{timer: time.NewTimer(0), due: 1} }

// set makes the timer fire no later than due.
func (a *wakeTimer) set(due, now time.Duration) {
	if a.due == 0 || due < a.due {
		a.due = due
		a.timer.Reset(due - now)
	}
}

// fired records that the timer has fired and appends a Woken to the inputs of the next step.
func (a *wakeTimer) fired(inputs []Input) []Input {
	a.due = 0
	return append(inputs, Woken{})
}
