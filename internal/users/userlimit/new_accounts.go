package userlimit

// All new accounts together get half of the node's requests, streams and processors, since at their own limits a few
// dozen would take everything.

import (
	"runtime"
	"time"
)

// newCPUBurst is how long new accounts can save up their processor time.
const newCPUBurst = 5 * time.Second

func throttleNew(wait time.Duration) error {
	return throttle(wait, "the service is busy with new accounts (new_accounts)")
}

func (us *Users) chargeNewAccountsLocked(d time.Duration) {
	us.newAccountsCPU.take(time.Now(), 2*d/time.Duration(runtime.GOMAXPROCS(0)))
}

// checkNewAccountsLocked refuses a request or stream of a new account if those have had their share.
func (us *Users) checkNewAccountsLocked(isStream bool, bodyBytes int64) error {
	if us.Shared == nil || us.SharedStreams == nil {
		return nil
	}
	n := &us.newAccounts
	maxRequests, maxBytes := us.Shared()
	lacksSlot := n.numRequests >= max(maxRequests, 1)
	if isStream {
		lacksSlot = n.numStreams >= max(us.SharedStreams(), 1)
	}
	lacksMemory := bodyBytes > smallBodyBytes && n.bodyBytes > maxBytes/2
	if lacksSlot || lacksMemory {
		return throttleNew(time.Second)
	}
	return nil
}
