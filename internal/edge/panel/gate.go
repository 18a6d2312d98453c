package panel

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
)

const (
	// The hash is PBKDF2, because one Argon2 hash would take most of the agent's memory.
	hashFormat = "pbkdf2-sha256 %d %s %x\n"
	rounds     = 600_000

	minPassword  = 10
	sessionLife  = 12 * time.Hour
	maxSessions  = 16
	attemptEvery = 10 * time.Second
	attemptBurst = 5
)

// Hash returns the stored form of a password.
func Hash(password secret.String) ([]byte, error) {
	if utf8.RuneCountInString(password.Reveal()) < minPassword {
		return nil, errs.E(errs.Invalid, "the password needs at least %d characters", minPassword)
	}
	return hashWith(password, rounds, rand.Text())
}

func hashWith(password secret.String, rounds int, salt string) ([]byte, error) {
	key, err := pbkdf2.Key(sha256.New, strings.TrimSpace(password.Reveal()), []byte(salt), rounds, sha256.Size)
	return fmt.Appendf(nil, hashFormat, rounds, salt, key), err
}

func matches(hash []byte, password secret.String) bool {
	var n int
	var salt string
	if _, err := fmt.Sscanf(string(hash), hashFormat, &n, &salt, new([]byte)); err != nil || n > 10*rounds {
		return false
	}
	got, err := hashWith(password, n, salt)
	return err == nil && subtle.ConstantTimeCompare(got, hash) == 1
}

// A gate holds the sessions, and slows down guessing.
type gate struct {
	mu       sync.Mutex // guards the fields below
	sessions []session
	paidUp   time.Time // each attempt moves it on
}

type session struct {
	token [sha256.Size]byte
	hash  string // of the password that it was opened with
	ends  time.Time
}

func (g *gate) attempt() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	debt := max(time.Until(g.paidUp), 0) + attemptEvery
	if debt > attemptBurst*attemptEvery {
		return false
	}
	g.paidUp = time.Now().Add(debt)
	return true
}

func (g *gate) enter(hash []byte) (token string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	token = rand.Text()
	g.sessions = append(g.sessions[max(0, len(g.sessions)+1-maxSessions):], session{sha256.Sum256([]byte(token)), string(hash), time.Now().Add(sessionLife)})
	return token
}

func (g *gate) admits(token string, hash []byte) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.ContainsFunc(g.sessions, func(s session) bool {
		return s.token == sha256.Sum256([]byte(token)) && s.hash == string(hash) && time.Now().Before(s.ends)
	})
}

func (g *gate) leave(token string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.sessions = slices.DeleteFunc(g.sessions, func(s session) bool { return s.token == sha256.Sum256([]byte(token)) })
}
