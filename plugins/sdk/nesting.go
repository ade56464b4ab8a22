package sdk

// maxNesting is far below the depth at which encoding/json exhausts a module's stack, which is about 400 objects.
const maxNesting = 100

// NestsTooDeep reports whether JSON has more than 100 levels of objects and arrays. A handler should refuse such a value
// before it calls encoding/json, which recurses for each level, even in a member that it skips, and would trap.
func NestsTooDeep(json []byte) bool {
	depth, isInString := 0, false
	for i := 0; i < len(json) && depth <= maxNesting; i++ {
		switch c := json[i]; {
		case c == '"':
			isInString = !isInString
		case isInString && c == '\\':
			i++
		case isInString:
			// A bracket here is text.
		case c == '[', c == '{':
			depth++
		case c == ']', c == '}':
			depth = max(depth-1, 0)
		}
	}
	return depth > maxNesting
}
