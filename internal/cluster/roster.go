package cluster

import (
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A roster lists the nodes. Only the leader of the control group changes it. Nodes also
// pass committed versions on, so that one that was away learns of new members.
type roster struct {
	Version uint64   `json:"version"`
	Groups  int      `json:"groups"` // of messages
	Store   string   `json:"store"`
	LastID  uint64   `json:"last_id"` // numbers are never reused
	Members []member `json:"members"`
	Removed []member `json:"removed,omitempty"`
	Invites []invite `json:"invites,omitempty"`
}

type member struct {
	ID      uint64            `json:"id"`
	Address string            `json:"address"`
	Key     ed25519.PublicKey `json:"key"`
	Names   []string          `json:"names,omitempty"`
	Leaving bool              `json:"leaving,omitempty"`
}

type invite struct {
	Hash    []byte    `json:"hash"`
	Expires time.Time `json:"expires"`
}

func parseRoster(b []byte) (*roster, error) {
	r := new(roster)
	if err := json.Unmarshal(b, r); err != nil {
		return nil, fmt.Errorf("the list of nodes is damaged: %w", err)
	}
	if r.Groups < 1 || r.Groups > MaxGroups || find(r.Members, func(m member) bool { return len(m.Key) != ed25519.PublicKeySize }).ID != 0 {
		return nil, errors.New("the list of nodes is damaged")
	}
	return r, nil
}

func (r *roster) encode() []byte {
	b, _ := json.MarshalIndent(r, "", "  ") // plain data
	return b
}

// find returns the first member that matches, or the zero member.
func find(all []member, match func(member) bool) member {
	if i := slices.IndexFunc(all, match); i >= 0 {
		return all[i]
	}
	return member{}
}

func (r *roster) byID(id uint64) member {
	return find(r.Members, func(m member) bool { return m.ID == id })
}

func (r *roster) byKey(key ed25519.PublicKey) member {
	return find(r.Members, func(m member) bool { return m.Key.Equal(key) })
}

// staying returns the nodes that every group should have.
func (r *roster) staying() (ids []uint64) {
	for _, m := range r.Members {
		if !m.Leaving {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// remove moves the members that match to Removed.
func (r *roster) remove(match func(member) bool) {
	for _, m := range r.Members {
		if match(m) {
			r.Removed = append(r.Removed, member{ID: m.ID, Address: m.Address, Key: m.Key})
		}
	}
	r.Members = slices.DeleteFunc(r.Members, match)
}

// A rosterFile is the newest roster that this node knows. It implements replica.Roster.
type rosterFile struct {
	path    string
	writing sync.Mutex
	current atomic.Pointer[roster] // never changed in place
}

func (f *rosterFile) get() *roster { return f.current.Load() }

func (f *rosterFile) Encoded() []byte { return f.get().encode() }

func (f *rosterFile) Adopt(encoded []byte) error {
	r, err := parseRoster(encoded)
	f.writing.Lock()
	defer f.writing.Unlock()
	if err != nil || r.Version <= f.get().Version {
		return err
	}
	if err = writeFile(f.path, encoded); err == nil {
		f.current.Store(r)
	}
	return err
}
