package agent

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/edge/link"
)

const (
	journalFile   = "commands.json"
	journalFormat = 1
	// maxJournal is how many commands the journal holds. The server repeats only its most recent
	// command, so one entry would be enough.
	maxJournal      = 100
	maxJournalBytes = 2 << 20
)

// An entry is a command that the agent has taken.
type entry struct {
	ID     string          `json:"id"`
	Reply  json.RawMessage `json:"reply"`            // while it is open: the one for a crash
	Stored bool            `json:"stored,omitempty"` // the server has the reply
	open   bool            // this process is still at work on it
}

type journalContent struct {
	Format  int     `json:"format"`
	Entries []entry `json:"entries"` // oldest first
}

// A journal keeps commands from being carried out twice, and keeps their replies until the server
// has them. One goroutine at a time may call begin and finish.
type journal struct {
	disk disk
	// lostAt is when the agent found the file damaged or its folder new, or else zero. It may have carried out
	// commands from before then.
	lostAt time.Time

	mu      sync.Mutex // guards entries
	entries []entry
}

func openJournal(d disk, log *slog.Logger) *journal {
	j := &journal{disk: d}
	b, err := readFile(d, journalFile, maxJournalBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return j
	}
	var content journalContent
	if err == nil {
		err = json.Unmarshal(b, &content)
	}
	if err != nil || content.Format != journalFormat {
		log.Error("the journal of commands cannot be read; commands that were queued before now are not carried out", "file", journalFile, "err", err)
		j.lostAt = time.Now()
		return j
	}
	j.entries = content.Entries
	return j
}

func (j *journal) indexLocked(id string) int {
	return slices.IndexFunc(j.entries, func(e entry) bool { return e.ID == id })
}

// repeat reports whether the journal has a command. Its reply is then offered again.
func (j *journal) repeat(id string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	i := j.indexLocked(id)
	if i >= 0 {
		j.entries[i].Stored = false
	}
	return i >= 0
}

// makeRoom drops the oldest entry whose reply the server has, if need be. It reports whether there is room for another.
func (j *journal) makeRoom() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.entries) < maxJournal {
		return true
	}
	i := slices.IndexFunc(j.entries, func(e entry) bool { return e.Stored })
	if i >= 0 {
		j.entries = slices.Delete(j.entries, i, i+1)
	}
	return i >= 0
}

// begin adds a command with the reply that applies if the agent crashes. After an error the entry
// is only in memory, and the command must not be carried out. Call finish in either case.
func (j *journal) begin(id string, afterCrash json.RawMessage) error {
	j.mu.Lock()
	j.entries = append(j.entries, entry{ID: id, Reply: afterCrash, open: true})
	j.mu.Unlock()
	return j.save()
}

// finish sets a command's reply. The reply is offered to the server even if it cannot be saved.
func (j *journal) finish(id string, reply json.RawMessage) error {
	j.mu.Lock()
	j.entries[j.indexLocked(id)] = entry{ID: id, Reply: reply}
	j.mu.Unlock()
	return j.save()
}

func (j *journal) save() error {
	j.mu.Lock()
	b, err := json.Marshal(journalContent{Format: journalFormat, Entries: j.entries})
	j.mu.Unlock()
	if err != nil {
		return err
	}
	return writeAtomic(j.disk, journalFile, b)
}

// replies returns the oldest replies that the server has not stored.
func (j *journal) replies() (all []link.Reply) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range j.entries {
		if !e.open && !e.Stored && len(all) < link.MaxReplies {
			all = append(all, link.Reply{ID: e.ID, Payload: e.Reply})
		}
	}
	return all
}

// markStored notes that the server has some replies. That reaches the disk with the next
// command, since the server ignores a reply that comes twice.
func (j *journal) markStored(ids []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for i := range j.entries {
		if e := &j.entries[i]; !e.open && slices.Contains(ids, e.ID) {
			e.Stored = true
		}
	}
}
