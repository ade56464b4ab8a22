package userlimit

import "time"

// maxOverdraft is the processor time by which requests in progress may exceed their user's share. It covers the
// longest check against a schema. Otherwise that check could use up the share, and the same write would be refused
// before its trial merge, at every attempt.
const maxOverdraft = 3 * time.Second

// CheckOverdraft is CheckCPU for the next piece of work of a request that has been admitted. Many requests can be
// admitted together, before any is charged, and one batch can have many costly values.
func (us *Users) CheckOverdraft(user User) error {
	us.mu.Lock()
	defer us.mu.Unlock()
	u := us.entries[user.Name]
	if u == nil {
		return nil
	}
	wait := u.cpu.wait(time.Now(), cpuBurst)
	if wait <= maxOverdraft*100/time.Duration(user.Limits.CPUPercent) {
		return nil
	}
	return throttle(wait, "checking a user's writes may take %d %% of a processor (cpu_percent), so send fewer at a time", user.Limits.CPUPercent)
}
