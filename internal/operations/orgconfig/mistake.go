package orgconfig

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxMistakes bounds an answer.
const maxMistakes = 500

// A ConfigurationMistake is something wrong with a configuration.
type ConfigurationMistake struct {
	File    string `json:"file,omitempty"`
	Line    int    `json:"line,omitempty"`
	Message string `json:"message"`
}

func (d *document) count() int { return len(d.mistakes) + d.omitted }

func (d *document) report(file string, line int, message string) {
	if len(d.mistakes) == maxMistakes {
		d.omitted++
		return
	}
	d.mistakes = append(d.mistakes, ConfigurationMistake{file, line, d.redact(message)})
}

// fail reports a mistake in the file that is being read.
func (d *document) fail(n *yaml.Node, format string, a ...any) {
	if strings.Contains(n.Value, ":\u00a0") {
		format += "; there is a no-break space after the colon"
	}
	d.report(d.file, n.Line, fmt.Sprintf(format, a...))
}

// failAt reports a mistake in an entry, at a path such as routes[1].qos.
func (d *document) failAt(e *entry, path, format string, a ...any) {
	e.invalid = true
	d.report(e.file, e.nodeAt(path).Line, e.String()+": "+fmt.Sprintf(format, a...))
}

// redact removes secrets from a message of the API. It leaves a very short secret, since replacing that would reveal it.
func (d *document) redact(message string) string {
	const shortest = 4
	for _, value := range d.secrets {
		if len(value) >= shortest {
			message = strings.ReplaceAll(message, strconv.Quote(value), hiddenValue)
			message = strings.ReplaceAll(message, value, hiddenValue)
		}
	}
	return message
}

// sortedMistakes returns them in the order of the files.
func (d *document) sortedMistakes() []ConfigurationMistake {
	slices.SortStableFunc(d.mistakes, func(a, b ConfigurationMistake) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line))
	})
	all := slices.Compact(d.mistakes)
	if d.omitted > 0 {
		all = append(all, ConfigurationMistake{Message: fmt.Sprintf("%d more mistakes are not listed", d.omitted)})
	}
	return all
}

// nodeAt follows a path as far as the file has it.
func (e *entry) nodeAt(path string) *yaml.Node {
	n := e.node
	for step := range strings.FieldsFuncSeq(path, func(c rune) bool { return strings.ContainsRune(".[]", c) }) {
		if i, err := strconv.Atoi(step); err == nil && n.Kind == yaml.SequenceNode && i >= 0 && i < len(n.Content) {
			n = n.Content[i]
		} else {
			n = cmp.Or(lookup(n, step), n)
		}
	}
	return n
}

// numberedItem matches the start of a message about an item of a list, such as "panel 2: ".
var numberedItem = regexp.MustCompile(`^(\w+) (\d+): `)

// lineOf returns the line that a service's message is about. That is the line of the list item and the field
// with which the message begins, or of a value that it quotes, or else the entry's first line.
func (e *entry) lineOf(message string) int {
	path := ""
	for match := numberedItem.FindStringSubmatch(message); match != nil; match = numberedItem.FindStringSubmatch(message) {
		number, _ := strconv.Atoi(match[2]) // if it is too large, it is in no list
		path += fmt.Sprintf(".%ss[%d]", match[1], number-1)
		message = message[len(match[0]):]
	}
	n := e.nodeAt(path)
	firstWord, _, _ := strings.Cut(message, " ")
	n = cmp.Or(lookup(n, strings.TrimSuffix(firstWord, ":")), n)
	return cmp.Or(quotedIn(message, n), n).Line
}

// quotedIn returns the first scalar in n that a message quotes, or nil.
func quotedIn(message string, n *yaml.Node) *yaml.Node {
	if n.Value != "" && strings.Contains(message, strconv.Quote(n.Value)) {
		return n
	}
	for _, child := range n.Content {
		if found := quotedIn(message, child); found != nil {
			return found
		}
	}
	return nil
}
