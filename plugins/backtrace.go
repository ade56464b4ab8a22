package plugins

import "strings"

const (
	// maxNamedFrames is how many functions the reason of a trap names. The innermost is often only a
	// helper, such as memcpy or a panic handler.
	maxNamedFrames = 3
	// maxNameBytes bounds each of their names.
	maxNameBytes = 100
)

// backtraceSuffix returns " (in f, called from g)" for the error of a failed call, or "" if the module
// has no names for its functions. wazero offers the stack only as text, with a line
// "\tMODULE.FUNCTION(PARAMETERS) RESULTS" for each frame.
func backtraceSuffix(err error, module string) string {
	_, trace, _ := strings.Cut(err.Error(), "\nwasm stack trace:\n")
	var names []string
	for line := range strings.Lines(trace) {
		frame, isInModule := strings.CutPrefix(line, "\t"+module+".")
		isUnnamed := strings.HasPrefix(frame, "$")
		// The last line of a long trace is a remark that starts with dots, and has no parameters.
		name, _, hasParameters := strings.Cut(strings.ReplaceAll(frame, "(anonymous namespace)::", ""), "(")
		isFrame := isInModule && hasParameters
		if !isFrame || isUnnamed {
			continue
		}
		names = append(names, printable([]byte(name[:min(len(name), maxNameBytes)])))
		if len(names) == maxNamedFrames {
			break
		}
	}
	if len(names) == 0 {
		return ""
	}
	return " (in " + strings.Join(names, ", called from ") + ")"
}
