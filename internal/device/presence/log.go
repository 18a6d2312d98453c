package presence

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// A client's log is part of its row, which is written again at every connection. As plain text a full log would leave
// room for one row in a page of the database. So it is stored packed, and a client that connects again and again takes
// about an eighth of that:
//
//	2026-05-06T07:08:19.020Z Disconnected by the client                 ~mou2kl0s Disconnected by the client
//	2026-05-06T07:08:19.000Z Connected from 192.0.2.1 with MQTT 5.0     ~-k Connected from 192.0.2.1 with MQTT 5.0
//	2026-05-06T07:08:09.020Z Disconnected by the client                 ~-7p8=0
//	2026-05-06T07:08:09.000Z Connected from 192.0.2.1 with MQTT 5.0     ~-k=1
//
// A packed line has the milliseconds since the line above, and a new text or the number of one above, both in base 36.
// Lines that wait in memory are plain, and so are those that stored format 18 and earlier have written.

const (
	packedMark = "~"
	packedBase = 36
)

// packLog returns the stored form of the latest lines. It keeps as many as fit into maxLog characters in the plain form.
func packLog(lines []Line) string {
	var packed []byte
	var texts []string
	var previous int64
	size := 0
	for _, l := range lines {
		size += len(timeFormat) + len(l.Message) + len(" \n")
		if size > maxLog {
			break
		}
		packed = append(packed, packedMark...)
		packed = strconv.AppendInt(packed, l.At.UnixMilli()-previous, packedBase)
		previous = l.At.UnixMilli()
		if i := slices.Index(texts, l.Message); i >= 0 {
			packed = strconv.AppendInt(append(packed, '='), int64(i), packedBase)
		} else {
			texts = append(texts, l.Message)
			packed = append(append(packed, ' '), l.Message...)
		}
		packed = append(packed, '\n')
	}
	return string(packed)
}

// isPlain reports whether a stored log begins with a line that is not packed.
func isPlain(log string) bool { return log != "" && !strings.HasPrefix(log, packedMark) }

// readLog reads plain and packed lines. The last may have been cut.
func readLog(s string) (all []Line) {
	var u unpacker
	for line := range strings.Lines(s) {
		line, whole := strings.CutSuffix(line, "\n")
		if !whole {
			break
		}
		read := readPlain
		if strings.HasPrefix(line, packedMark) {
			read = u.read
		}
		if l, ok := read(line); ok {
			all = append(all, l)
		}
	}
	return all
}

func readPlain(line string) (l Line, ok bool) {
	at, text, _ := strings.Cut(line, " ")
	t, err := time.Parse(timeFormat, at)
	return Line{t, text}, err == nil
}

// An unpacker reads the packed lines of one log, from the top.
type unpacker struct {
	previous int64 // the time of the line above, in Unix milliseconds
	texts    []string
}

func (u *unpacker) read(line string) (l Line, ok bool) {
	head, text, isNew := strings.Cut(line[len(packedMark):], " ")
	head, number, _ := strings.Cut(head, "=")
	elapsed, err := strconv.ParseInt(head, packedBase, 64)
	if err != nil {
		return Line{}, false
	}
	u.previous += elapsed
	l.At = time.UnixMilli(u.previous).UTC()
	if isNew {
		u.texts = append(u.texts, text)
		l.Message = text
		return l, true
	}
	i, err := strconv.ParseUint(number, packedBase, 16)
	if err != nil || i >= uint64(len(u.texts)) {
		return Line{}, false
	}
	l.Message = u.texts[i]
	return l, true
}
