package cli

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

const (
	pageWidth = 80
	margin    = "   "
	// maxTerm is the widest term that shares a line with its description.
	maxTerm = 22
	// nonBreakingSpace marks a space at which a line must not be wrapped.
	nonBreakingSpace = "\x00"
)

// page lays text out for a terminal of pageWidth columns.
type page struct{ strings.Builder }

// listItem is a term and its description. An item without a term is a subheading.
type listItem struct{ term, text string }

func (p *page) heading(title string) {
	if p.Len() > 0 {
		p.WriteString("\n")
	}
	p.WriteString(title + ":\n")
}

// section writes a heading and rewraps the paragraphs of text. Indented lines are not joined.
func (p *page) section(title, text string) {
	p.heading(title)
	var paragraphs []string
	continues := false
	for line := range strings.SplitSeq(text, "\n") {
		isProse := line != "" && line[0] != ' '
		if isProse && continues {
			paragraphs[len(paragraphs)-1] += " " + line
		} else {
			paragraphs = append(paragraphs, line)
		}
		continues = isProse
	}
	for _, paragraph := range paragraphs {
		words := strings.TrimLeft(paragraph, " ")
		p.hangingIndent(margin+strings.TrimSuffix(paragraph, words), words)
	}
}

func (p *page) list(items []listItem) {
	width := 0
	for _, item := range items {
		if len(item.term) <= maxTerm {
			width = max(width, len(item.term))
		}
	}
	for _, item := range items {
		switch {
		case item.term == "":
			p.WriteString("\n " + item.text + "\n")
			continue
		case len(item.term) > width:
			p.WriteString(margin + item.term + "\n")
			item.term = ""
		}
		p.hangingIndent(fmt.Sprintf("%s%-*s  ", margin, width, item.term), item.text)
	}
}

// hangingIndent writes lead followed by text, and aligns continuation lines with the start of text.
func (p *page) hangingIndent(lead, text string) {
	lines := wrapped(text, pageWidth-len(lead))
	p.WriteString(strings.TrimRight(lead+strings.Join(lines, "\n"+strings.Repeat(" ", len(lead))), " ") + "\n")
}

// commandLines writes commands that can be pasted into a shell. A long line is continued with a
// backslash, but never inside quotes or between a flag and its value.
func (p *page) commandLines(title string, lines ...string) {
	const indent, more = margin + "  ", " \\"
	together := regexp.MustCompile(`(--[a-z-]+ )?('[^']*'|"[^"]*")|--[a-z-]+ [^-]`)
	p.heading(title)
	for _, line := range lines {
		if len(margin+line) > pageWidth {
			line = together.ReplaceAllStringFunc(line, func(s string) string { return strings.ReplaceAll(s, " ", nonBreakingSpace) })
			line = strings.Join(wrapped(line, pageWidth-len(indent+more)), more+"\n"+indent)
		}
		p.WriteString(margin + strings.TrimSpace(line) + "\n")
	}
}

// wrapped breaks text at spaces. A word that is longer than a line is broken after a comma.
func wrapped(text string, width int) (lines []string) {
	for utf8.RuneCountInString(text) > width {
		end := strings.LastIndex(string([]rune(text)[:width+1]), " ")
		if end <= 0 {
			end = strings.LastIndex(text[:width], ",") + 1
		}
		if end <= 0 {
			break
		}
		lines, text = append(lines, strings.ReplaceAll(text[:end], nonBreakingSpace, " ")), strings.TrimLeft(text[end:], " ")
	}
	return append(lines, strings.ReplaceAll(text, nonBreakingSpace, " "))
}
