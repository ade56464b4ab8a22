package keywords

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// findDuplicate describes the first name that an object has twice in the decoder's next value, or returns "". A parser keeps
// only the last member with that name. The value must be valid JSON.
func findDuplicate(d *json.Decoder, place []string) string {
	opening, _ := d.Token()
	if _, isContainer := opening.(json.Delim); !isContainer {
		return ""
	}
	isSeen := map[string]bool{}
	for i := 0; d.More(); i++ {
		name := strconv.Itoa(i)
		if opening == json.Delim('{') {
			token, _ := d.Token()
			name, _ = token.(string)
		}
		if isSeen[name] {
			return fmt.Sprintf("%.200q", strings.Join(append(place, name), "/"))
		}
		isSeen[name] = true
		if found := findDuplicate(d, append(place, name)); found != "" {
			return found
		}
	}
	_, _ = d.Token()
	return ""
}
