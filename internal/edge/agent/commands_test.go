package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/edge/plant"
)

const writableSpeed = "max_age: 30s\nsources: [{name: s, address: 'modbus://plc', points: [{name: p, holding: 0, type: uint16, min: 0, max: 9}]}]"

// A commandRig plays the server and a driver. test/e2e/edge has the real ones.
type commandRig struct {
	*testing.T
	commands *commands
	file     string
	waiting  func()        // runs where a driver waits for its line; may be nil
	delay    time.Duration // of a command in the network
	writes   int
}

func withCommands(t *testing.T, d disk, test func(*commandRig)) {
	file := filepath.Join(t.TempDir(), "writable.yaml")
	synctest.Test(t, func(t *testing.T) {
		r := &commandRig{T: t, file: file}
		r.list(writableSpeed)
		r.start(d)
		test(r)
	})
}

func (r *commandRig) list(text string) {
	if err := os.WriteFile(r.file, []byte(text), 0o600); err != nil {
		r.Error(err)
	}
}

// start starts a new process.
func (r *commandRig) start(d disk) {
	write := func(_ context.Context, w plant.Write) plant.Result {
		if r.waiting != nil {
			r.waiting()
		}
		if err := w.Permit.Check(); err != nil {
			return plant.Result{Outcome: link.Refused, Err: err}
		}
		r.writes++
		return plant.Result{Outcome: link.Written, Value: w.Raw}
	}
	r.commands = newCommands(openJournal(d, quiet()), &writableFile{path: r.file, log: quiet()}, write, quiet())
	go r.commands.run(r.Context())
}

// send delivers a write, and returns its reply, or "" if the agent does not take it.
func (r *commandRig) send(id string, left, age time.Duration) string {
	server, agent := net.Pipe()
	defer server.Close()
	go func() {
		defer agent.Close()
		r.commands.receive(r.Context(), agent)
	}()
	if link.Read(server, new(link.Answer)) != nil {
		return ""
	}
	time.Sleep(r.delay)
	command := link.Command{ID: id, Name: link.WriteCommand, Payload: []byte(`{"point":"s.p","value":3}`), Left: left, Age: age}
	if link.Write(server, command) != nil || link.Read(server, new(link.Answer)) != nil {
		return ""
	}
	time.Sleep(time.Hour) // until it has ended
	j := r.commands.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	return string(j.entries[j.indexLocked(id)].Reply)
}

func (r *commandRig) expect(reply, want string, writes int) {
	r.Helper()
	if !strings.Contains(reply, want) || r.writes != writes {
		r.Errorf("got %s after %d writes, want %q after %d", reply, r.writes, want, writes)
	}
}

const wasWritten = `{"outcome":"written","point":"s.p","value":3}`

func TestRedeliveryGetsTheStoredReply(t *testing.T) {
	d := newMemDisk()
	withCommands(t, d, func(r *commandRig) {
		r.expect(r.send("a", time.Minute, 0), wasWritten, 1)
		r.commands.journal.markStored([]string{"a"})
		r.expect(fmt.Sprint(r.commands.journal.replies()), "[]", 1)
		r.expect(r.send("a", time.Minute, 0), wasWritten, 1)
		r.expect(fmt.Sprint(r.commands.journal.replies()), "[{a ", 1)
		r.start(d)
		r.expect(r.send("a", time.Minute, 0), wasWritten, 1)

		r.list("sources: []")
		r.expect(r.send("b", time.Minute, 0), "does not list", 1)
		r.list(writableSpeed)
		r.expect(r.send("b", time.Minute, 0), "does not list", 1)
	})
}

// Whichever operation of the disk is the last before the power fails, there is one write at most, and the reply does not deny it.
func TestPowerCutNeverRepeatsAWrite(t *testing.T) {
	for last := range 14 {
		for seed := range uint64(4) {
			d := newMemDisk()
			withCommands(t, d, func(r *commandRig) {
				d.fail = func(op int, _ string) error {
					if op > last {
						return errKilled
					}
					return nil
				}
				r.send("a", time.Minute, 0)
				r.start(d.crash(rand.New(rand.NewPCG(seed, 0)))) //nolint:gosec // it must be repeatable
				reply := r.send("a", time.Minute, 0)
				if r.writes > 1 || reply != wasWritten && !strings.Contains(reply, `"unknown"`) || reply == wasWritten && r.writes == 0 {
					t.Errorf("after operation %d: %d writes, %s", last, r.writes, reply)
				}
			})
		}
	}
}

func TestFullDiskRefusesAWrite(t *testing.T) {
	d := newMemDisk()
	d.limit = 10
	withCommands(t, d, func(r *commandRig) {
		r.expect(r.send("a", time.Minute, 0), "nothing was written: the agent cannot record the command", 0)
		d.limit = 0
		r.expect(r.send("a", time.Minute, 0), "nothing was written", 0)
		r.expect(r.send("b", time.Minute, 0), wasWritten, 1)
	})
}

func TestDamagedJournal(t *testing.T) {
	d := newMemDisk()
	require.OK(t, writeAtomic(d, journalFile, []byte(`{"format":1,"entr`)))
	withCommands(t, d, func(r *commandRig) {
		r.expect(r.send("before", time.Minute, time.Second), "journal was damaged", 0)
		r.expect(r.send("after", time.Minute, time.Second), wasWritten, 1)
	})
}

func TestJournalIsBounded(t *testing.T) {
	withCommands(t, newMemDisk(), func(r *commandRig) {
		for i := range maxJournal {
			r.send(fmt.Sprint(i), time.Minute, 0)
		}
		if reply := r.send("next", time.Minute, 0); reply != "" {
			t.Errorf("a reply that the server does not have made room for %s", reply)
		}
		r.commands.journal.markStored([]string{"0"})
		r.expect(r.send("next", time.Minute, 0), wasWritten, maxJournal+1)
		if n := len(r.commands.journal.entries); n != maxJournal {
			t.Errorf("the journal has %d entries", n)
		}
	})
}

func TestWriteIsNeverLate(t *testing.T) {
	withCommands(t, newMemDisk(), func(r *commandRig) {
		r.expect(r.send("old", time.Hour, 31*time.Second), "the command is 31s old, and the device's max_age is 30s", 0)
		r.delay = 5 * time.Second
		r.expect(r.send("delayed", 4*time.Second, 0), "expired", 0)
		r.waiting = func() { time.Sleep(10 * time.Second) }
		r.expect(r.send("busy", 14*time.Second, 0), "expired", 0)
		r.expect(r.send("aged", time.Hour, 16*time.Second), "max_age", 0)
		r.expect(r.send("in time", 16*time.Second, 14*time.Second), wasWritten, 1)
		r.waiting = func() { r.list(strings.Replace(writableSpeed, "max: 9", "max: 2", 1)) }
		r.expect(r.send("overtaken", time.Hour, 0), "changed while the command waited", 1)
	})
}

func TestListThatOthersCanChange(t *testing.T) {
	if anyMode {
		t.Skip("this system has no modes")
	}
	dir, elsewhere := t.TempDir(), t.TempDir()
	inside, open, linked := filepath.Join(dir, "a"), filepath.Join(elsewhere, "b"), filepath.Join(elsewhere, "c")
	for _, err := range []error{
		os.WriteFile(inside, []byte(writableSpeed), 0o600),
		os.WriteFile(open, []byte(writableSpeed), 0o600),
		os.Chmod(open, 0o666), //nolint:gosec // the mistake under test
		os.Symlink(inside, linked),
	} {
		require.OK(t, err)
	}
	for path, want := range map[string]string{inside: "agent's folder", linked: "agent's folder", open: "chmod 644", elsewhere: "not a file"} {
		if _, err := ReadWritable(path, dir); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", path, err, want)
		}
	}
}

func TestWritePayloads(t *testing.T) {
	for payload, want := range map[string]string{
		`{"value": 1.50 , "point": "s.p"}`:          "s.p 1.50 <nil>",
		`{"id":"7","point":"s.p","value":true}`:     "s.p true <nil>",
		`{"point":"s.p","value":1,"value":9}`:       `"value" twice`,
		`{"point":"s.p","value":1,"holding":2}`:     `without the field "holding"`,
		`{"point":"s.p","Value":1}`:                 `without the field "Value"`,
		`{"point":"s.p"}`:                           "must be like",
		`{"point":7,"value":1}`:                     "must be like",
		`{"point":"s.p","value":NaN}`:               "must be like",
		`{"point":"s.p","value":1}{"point":"s.q"}`:  "must be like",
		`[{"point":"s.p","value":1},{"point":"q"}]`: "must be like",
	} {
		if got := fmt.Sprintln(parseWrite([]byte(payload), "7")); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", payload, got, want)
		}
	}
}

func FuzzWritePayload(f *testing.F) {
	f.Add([]byte(`{"point":"s.p","value":21.5}`))
	f.Fuzz(func(t *testing.T, payload []byte) {
		point, value, err := parseWrite(payload, "7")
		if err != nil {
			return
		}
		var fields map[string]json.RawMessage
		if json.Unmarshal(payload, &fields) != nil || point == "" || string(fields["value"]) != value {
			t.Errorf("%s gives %q and %s", payload, point, value)
		}
	})
}
