package agent

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/edge/link"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

var errNoWritable = errors.New("the agent runs without --writable")

// A writableFile is the list of writable points. It is read anew for each use, so that a change
// counts at once, and removing the file stops all writes.
type writableFile struct {
	path     string // "": there is none
	agentDir string
	log      *slog.Logger

	mu      sync.Mutex // guards the fields below, which are of the last load
	text    string
	list    *plan.Writable // the same pointer as long as text is the same
	invalid error          // why text is no list
	problem string
	since   time.Time // of problem
}

// ReadWritable reads and checks a list of writable points, as the agent with the folder agentDir would.
func ReadWritable(path, agentDir string) (*plan.Writable, error) {
	return (&writableFile{path: path, agentDir: agentDir, log: slog.New(slog.DiscardHandler)}).load()
}

// load returns the list as it is now, or why writing is off.
func (f *writableFile) load() (*plan.Writable, error) {
	if f.path == "" {
		return nil, errNoWritable
	}
	text, err := f.read()
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil {
		if text != f.text || f.list == nil && f.invalid == nil {
			f.text = text
			f.list, f.invalid = plan.ParseWritable(text)
		}
		err = f.invalid
	}
	if err == nil {
		f.problem = ""
		return f.list, nil
	}
	if err.Error() != f.problem {
		f.problem, f.since = err.Error(), time.Now().UTC()
		f.log.Error("writing is off", "file", f.path, "err", err)
	}
	return nil, err
}

func (f *writableFile) read() (string, error) {
	info, err := os.Stat(f.path)
	switch {
	case err != nil:
		return "", fmt.Errorf("the list of writable points cannot be read: %w", err)
	case !info.Mode().IsRegular():
		return "", errors.New("the list of writable points is not a file")
	case info.Mode().Perm()&0o002 != 0 && !anyMode:
		return "", errors.New("every user of the device can change the list of writable points; run chmod 644 on it")
	case isWithin(f.path, f.agentDir):
		return "", errors.New("the list of writable points is in the agent's folder, which the agent can change; move it to /etc/keepmq-edge")
	}
	file, err := os.Open(f.path)
	if err != nil {
		return "", fmt.Errorf("the list of writable points cannot be read: %w", err)
	}
	defer file.Close()
	b, err := io.ReadAll(io.LimitReader(file, plan.MaxSize+1))
	if err != nil {
		return "", fmt.Errorf("the list of writable points cannot be read: %w", err)
	}
	return string(b), nil
}

// isWithin reports whether a file, or the one that it links to, lies below a folder.
func isWithin(path, dir string) bool {
	folder, err := os.Stat(dir)
	if err != nil {
		return false
	}
	target, _ := filepath.EvalSymlinks(path) // if it fails, so does opening the file
	for _, name := range []string{path, target} {
		name, _ = filepath.Abs(name)
		for parent := filepath.Dir(name); parent != name; name, parent = parent, filepath.Dir(parent) {
			if info, err := os.Stat(parent); err == nil && os.SameFile(info, folder) {
				return true
			}
		}
	}
	return false
}

// report describes the list for the owner. A file that cannot be used is also returned as a problem, which raises an alert.
func (f *writableFile) report() (*link.EdgeWriting, []link.EdgeProblem) {
	list, err := f.load()
	if errors.Is(err, errNoWritable) {
		return &link.EdgeWriting{Off: err.Error()}, nil
	}
	if err != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		problem := link.EdgeProblem{Source: "--writable", Place: f.path, Problem: err.Error(), Since: f.since}
		return &link.EdgeWriting{Off: "the file of --writable has a problem"}, []link.EdgeProblem{problem}
	}
	return DescribeWritable(list), nil
}

// DescribeWritable returns a list of writable points as the agent reports it.
func DescribeWritable(list *plan.Writable) *link.EdgeWriting {
	if len(list.Outputs) == 0 {
		return &link.EdgeWriting{Off: "the file of --writable lists no points"}
	}
	w := &link.EdgeWriting{MaxAgeSeconds: int64(list.MaxAge / time.Second)}
	for _, o := range list.Outputs {
		lowest, highest := o.Range()
		w.Points = append(w.Points, link.EdgeOutput{Name: o.Name, Type: o.Point.Type, Min: lowest, Max: highest, Unit: o.Point.Unit, Place: o.Place()})
	}
	return w
}
