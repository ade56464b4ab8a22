package node

import (
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/cli/internal/sysmem"
	"github.com/kvnode/kvnode/internal/base/format/units"
	"github.com/kvnode/kvnode/internal/base/memlimit"
)

// The values of --max-memory that are not sizes.
const (
	memoryAuto = "auto"
	memoryNone = "none"
)

// maxMemory is the value of --max-memory. The zero value means auto.
type maxMemory struct {
	isGiven bool
	// bytes is the memory that the process has, or 0 for no limit. With auto, detect sets it, and it
	// may be below the minimum.
	bytes int64
	// source says where detect has found it.
	source string
}

// set parses the text of the setting with this name.
func (m *maxMemory) set(name, text string) error {
	if word := strings.ToLower(text); word == memoryAuto || word == memoryNone {
		*m = maxMemory{isGiven: word == memoryNone}
		return nil
	}
	bytes, err := units.ParseBytes(text)
	if err != nil || bytes < memlimit.MinBytes {
		return shell.Usagef("--%s %s %s", name, shell.Quoted(text), whyNoLimit(text))
	}
	*m = maxMemory{isGiven: true, bytes: bytes}
	return nil
}

// whyNoLimit continues a sentence that begins with a text that is not a valid limit.
func whyNoLimit(text string) string {
	useMore := "use at least " + formatLimit(memlimit.MinBytes) + ", or " + memoryNone + " for no limit"
	if bytes, err := units.ParseBytes(text); err == nil {
		switch unit := strings.ToUpper(strings.TrimLeft(text, "0123456789. ")); unit {
		case "":
			return "is only " + text + " bytes: " + useMore
		case "KB", "MB", "GB", "TB":
			return fmt.Sprintf("is only %dMiB, because %s counts in powers of 1000: %s", bytes>>20, unit, useMore)
		}
		return "is too little: " + useMore
	}
	binary := strings.ToUpper(text) + "iB"
	switch bytes, err := units.ParseBytes(binary); {
	case err != nil:
		return "is not a limit: use a size such as 512MiB or 2GiB, " + memoryAuto + " to detect it, or " + memoryNone + " for no limit"
	case bytes < memlimit.MinBytes:
		return "is too little: " + useMore
	}
	return "is ambiguous: write " + binary
}

// formatLimit writes a limit as --max-memory accepts it.
func formatLimit(bytes int64) string {
	if bytes == 0 {
		return memoryNone
	}
	return units.FormatBytes(bytes)
}

// detect finds the memory that the process has, unless that is given.
//
// Data that outgrow GOMEMLIMIT would keep the collector running all the time. They can take five
// eighths of the limit, so one and a half times GOMEMLIMIT is the most that prevents that.
func (m *maxMemory) detect() {
	if m.isGiven {
		return
	}
	m.bytes, m.source = sysmem.Available()
	if soft := goMemLimit(); soft > 0 && soft < m.bytes/3*2 {
		m.bytes, m.source = soft+soft/2, "GOMEMLIMIT"
	}
}

// limit returns the value for kvnode.Config.MaxMemory.
func (m *maxMemory) limit() int64 {
	if m.bytes == 0 {
		return 0
	}
	return max(m.bytes, memlimit.MinBytes)
}

// value returns the setting as it would be written in a file.
func (m *maxMemory) value() any {
	switch {
	case m.bytes > 0:
		return m.limit()
	case m.isGiven:
		return memoryNone
	}
	return memoryAuto
}

// warnIfTooLittle logs a warning if the node cannot stay within the memory that was detected.
func (m *maxMemory) warnIfTooLittle(log *slog.Logger) {
	if m.bytes < m.limit() {
		log.Warn("the node has less memory than the minimum of --max-memory, and may run out of it", "bytes", m.bytes, "source", m.source,
			"next", "give it at least "+strconv.Itoa(memlimit.MinBytes>>20)+" MiB")
	}
}

// logRuntimeLimit says which of GOMEMLIMIT and this limit applies to the Go runtime, if there are both.
func (m *maxMemory) logRuntimeLimit(log *slog.Logger) {
	configured := goMemLimit()
	if configured == math.MaxInt64 || m.bytes == 0 {
		return
	}
	applies, derived := "--max-memory", heapStats{}.softLimitFor(m.bytes, assumedOutside)
	if configured < derived {
		applies = "GOMEMLIMIT"
	}
	log.Info("the lower of two memory limits applies to the Go runtime", "applies", applies, "gomemlimit", configured, "from_max_memory", derived)
}

// warnIfTooMuch logs a warning if the limit that was given is more than the process has.
func (m *maxMemory) warnIfTooMuch(log *slog.Logger) {
	if available, source := sysmem.Available(); m.isGiven && available > 0 && m.bytes > available {
		log.Warn("--max-memory is more than the node has, so it may run out of memory", "limit", m.bytes, "available", available, "source", source,
			"next", "lower it, or use "+memoryAuto)
	}
}
