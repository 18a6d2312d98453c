// Package update lets rollouts replace the edge agent.
//
// The installed program is never changed. It acts as a boot loader: at each start it
// hands the process over to the current version in the agent's folder. A new version is
// on trial until it has connected to the broker; if it crashes or cannot connect, the
// one before runs again. Only files that the pinned TUF root vouches for are run.
package update

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/ota/artifact/pull"
	"github.com/keepmq/keepmq/internal/ota/artifact/tuf"
)

const (
	// loaderVariable holds the path of the installed program in a version that it started.
	loaderVariable = "KEEPMQ_EDGE_LOADER"
	stateFile      = "state.json"
	maxStarts      = 3 // of a version on trial
)

// A Config describes the program that is updated.
type Config struct {
	Dir      string   // for versions and their state
	Artifact string   // the name of the program's artifact
	Root     string   // the TUF root to trust
	Version  string   // of this program
	Args     []string // of this program, without its name
	Log      *slog.Logger
}

// state is read by older and newer versions, so fields may only be added.
type state struct {
	Installed string // the version of the installed program
	Pinned    string // the root that Trust descends from
	Trust     tuf.Trust
	Current   tuf.Target // zero: the installed program
	Trial     tuf.Target // zero: none
	Starts    int        // of Trial
	Failure   report     // that has not been reported to the server yet
}

type report struct {
	Version string `json:"version"`
	Status  string `json:"status"`
	Reason  string `json:"reason"`
}

// An Updater updates the running agent.
type Updater struct {
	Config
	state     state
	loader    string
	connected background.Signal
	trial     atomic.Bool
}

// OnTrial reports whether the running version may still be replaced by the one before. Until then
// it must write nothing that the one before cannot read.
func (u *Updater) OnTrial() bool { return u.trial.Load() }

// Boot replaces the process by the version that should run. It returns only in that version.
func Boot(c Config) (*Updater, error) {
	if err := tuf.CheckRoot(c.Root); err != nil {
		return nil, fmt.Errorf("the root for updates is not a TUF root.json: %w", err)
	}
	dir, err := filepath.Abs(c.Dir)
	c.Dir = dir
	if err != nil {
		return nil, err
	}
	u := &Updater{Config: c, loader: os.Getenv(loaderVariable), connected: background.NewSignal()}
	text, err := os.ReadFile(filepath.Join(dir, stateFile))
	if err == nil {
		err = json.Unmarshal(text, &u.state)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.Log.Warn("the state of updates is unreadable; starting over with the installed program")
		u.state = state{}
	}
	if u.state.Pinned != c.Root {
		u.state.Pinned, u.state.Trust = c.Root, tuf.Trust{Root: c.Root}
	}
	if u.loader != "" {
		u.trial.Store(u.state.Trial.Version != "")
		return u, os.Unsetenv(loaderVariable)
	}
	if u.loader, err = os.Executable(); err != nil {
		return nil, err
	}
	u.load()
	return u, nil
}

// load starts the version on trial, else the current one. It returns if neither starts.
func (u *Updater) load() {
	s := &u.state
	if s.Installed != u.Version { // a version that an operator installs by hand takes precedence
		s.Installed, s.Current, s.Trial = u.Version, tuf.Target{}, tuf.Target{}
	}
	if s.Trial.Version != "" {
		err := fmt.Errorf("the new agent ended %d times before it connected", maxStarts)
		if s.Starts++; s.Starts <= maxStarts {
			if err = u.save(); err == nil {
				err = u.start(s.Trial)
			}
		}
		if u.reject(s.Trial.Version, err) != nil {
			s.Current = tuf.Target{} // it would take itself for the version on trial
		}
	}
	if s.Current.Version != "" {
		u.Log.Warn("the updated agent cannot start; running the installed one", "err", u.start(s.Current))
		s.Current = tuf.Target{}
	}
}

func (u *Updater) path(t tuf.Target) string { return filepath.Join(u.Dir, "keepmq-"+t.SHA256) }

func (u *Updater) start(t tuf.Target) error {
	f, err := os.Open(u.path(t))
	if err != nil {
		return err
	}
	sum, _, err := pull.Digest(f)
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if sum != t.SHA256 {
		return errors.New("its file was changed on the device")
	}
	return u.exec(u.path(t), loaderVariable+"="+u.loader)
}

func (u *Updater) exec(program string, env ...string) error {
	return syscall.Exec(program, append([]string{u.loader}, u.Args...), append(os.Environ(), env...)) //nolint:gosec // verified, or installed by the operator
}

// Restart replaces the process by the installed program. Stop the agent first.
func (u *Updater) Restart() error { return u.exec(u.loader) }

// reject abandons a version, and stores the reason for the server.
func (u *Updater) reject(version string, why error) error {
	u.Log.Warn("an update failed", "version", version, "err", why)
	u.state.Trial, u.state.Failure = tuf.Target{}, report{version, "failure", why.Error()}
	return u.save()
}

func (u *Updater) save() error {
	text, err := json.Marshal(u.state)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(u.Dir, 0o700); err != nil {
		return err
	}
	name := filepath.Join(u.Dir, stateFile)
	if err := os.WriteFile(name+".new", text, 0o600); err != nil {
		return err
	}
	if err := flush(name + ".new"); err != nil {
		return err
	}
	if err := os.Rename(name+".new", name); err != nil {
		return err
	}
	return flush(u.Dir)
}

func flush(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
