package reword

import "fmt"

// AdviceForUnresolved says what to do about a key with a kv.State and a conflict's ID. A value that is chosen by hand
// discards an edit, so it comes last wherever a working handler would keep them all.
func AdviceForUnresolved(state, conflict string) string {
	byHand := fmt.Sprintf("see them with 'kvnode conflict show %s', and choose a value with 'kvnode conflict resolve %[1]s'", conflict)
	switch state {
	case "disabled":
		return "enable the table's handler with 'kvnode plugin rollback', or run 'kvnode plugin activate'"
	case "quarantined":
		return "activate a corrected plugin, or " + byHand
	}
	return byHand
}
