package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
	"github.com/keepmq/keepmq/internal/storage/decision"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The journal of decisions must outlive the server, so each new entry is written to every place within about a second.
//
// A place has a few files of the journal. Each has the entries of one range of stamps, and together they cover all stamps up to the
// last one's end. A new file takes in the files before it for as long as they are at most twice its size, as in a log-structured
// merge tree. So the number of files, and of times that an entry is written, grows with the logarithm of the journal's size:
//
//	files of 40, 9 and 2 entries; 1 new entry    1+2 is 3, and 9 is more than twice that: files of 40, 9 and 3
//	2 more                                       2+3+9 is 14: files of 40 and 14
//
// A file is deleted only after the one that replaces it is stored. A restore reads all files, also those that no server lists.

const (
	maxFileEntries = 100_000
	// publishEvery is the time between retries, and between looks for decisions that come without an audit record.
	publishEvery = time.Minute
	// publishPatience is how long a slow place holds up the others, and the end of the server.
	publishPatience = 5 * time.Second
)

// A journalFile is a file of decisions in a place. It has the entries whose stamps are above After, and at most UpTo.
type journalFile struct {
	Name        string
	After, UpTo int64
	Entries     int
}

// journalContent is what a journalFile holds.
type journalContent struct {
	Entries []decision.Entry
	Key     []byte // the installation's, whose later generations may have sealed values in the entries
}

const notTakenOver = "this restored server writes nothing here until you run keepmq backup create --take-over"

// awaitsTakeOver reports whether the place came with the restore of this server, and so may still be the original's.
func (t *target) awaitsTakeOver() bool { return slices.Contains(t.Tokens, tokenRestored) }

// publishedUpTo returns the highest stamp that the place has.
func (t *target) publishedUpTo() int64 {
	if len(t.Journal) == 0 {
		return 0
	}
	return t.Journal[len(t.Journal)-1].UpTo
}

// rewriteJournal has the whole journal written again, in place of the present files.
func (t *target) rewriteJournal() {
	for _, f := range t.Journal {
		t.Replaced = append(t.Replaced, f.Name)
	}
	t.Journal = nil
}

// publishJournal keeps the journal in the places until ctx ends. It runs beside the backups, which may take hours.
func (s *Service) publishJournal(ctx context.Context) {
	s.DB.Changes().Listen(func(c store.Change) {
		if c.Kind == store.Audited {
			s.decided.Notify()
		}
	})
	const failure = "cannot write revocations to the places of backups; retrying"
	background.Run(ctx, s.Log,
		background.Job{Do: s.publishToAll, AtStart: true, Every: publishEvery, Wake: s.decided, Failure: failure,
			Rest: func(last background.Result) time.Duration {
				return min(max(4*last.Took, 200*time.Millisecond), time.Second)
			}},
		background.Job{Do: func(ctx context.Context) error { return decision.Prune(ctx, s.DB, time.Now()) }, Every: time.Hour,
			Failure: "cannot remove expired decisions; retrying"})
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), publishPatience)
	defer cancel()
	_ = s.publishToAll(last) // the next start, or the next leader, writes what is left
}

// publishToAll brings each place up to date. A place that fails says so in its status, and is tried again after publishEvery.
func (s *Service) publishToAll(ctx context.Context) error {
	set, err := s.settings(ctx)
	if err != nil {
		return err
	}
	if err := s.noteUnpublished(ctx, set); err != nil {
		return err
	}
	ours := slices.DeleteFunc(set.Targets, func(t *target) bool { return len(t.Tokens) == 0 || t.awaitsTakeOver() })
	if len(ours) == 0 {
		return nil
	}
	var floor int64
	for _, t := range ours {
		floor = max(floor, t.publishedUpTo())
	}
	if err := decision.Stamp(ctx, s.DB, floor); err != nil {
		return err
	}
	latest, err := decision.Latest(store.ForAll(ctx), s.DB)
	if err != nil {
		return err
	}
	var running sync.WaitGroup
	for _, t := range ours {
		if latest <= t.publishedUpTo() && len(t.Replaced) == 0 {
			continue
		}
		if _, busy := s.publishing.LoadOrStore(t.Address, true); !busy {
			running.Go(func() { s.publishAndReport(ctx, t) })
		}
	}
	done := make(chan struct{})
	go func() { // it is not awaited, because a dead network mount blocks for good
		running.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(publishPatience):
	}
	return nil
}

// noteUnpublished marks the places that await a take-over as lacking decisions, once the restored server has made one of its own.
// Until then it may be a copy for a test, which should trouble nobody.
func (s *Service) noteUnpublished(ctx context.Context, set *settings) error {
	for _, t := range set.Targets {
		if !t.awaitsTakeOver() || t.JournalError != "" {
			continue
		}
		decided, err := decision.AnyAfter(store.ForAll(ctx), s.DB, set.RestoredUpTo)
		if err != nil || !decided {
			return err
		}
		err = s.note(ctx, system(), t.Address, "", nil, func(stored *target) {
			stored.JournalError, stored.JournalFailed = notTakenOver, time.Now()
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) publishAndReport(ctx context.Context, t *target) {
	failure := text(s.publishTo(ctx, t.Address))
	s.publishing.Delete(t.Address)
	if failure == t.JournalError || ctx.Err() != nil {
		return
	}
	if failure != "" {
		s.Log.Warn("backup: cannot write revocations to a place; will retry", "place", t.Address, "err", failure)
	}
	_ = s.note(ctx, system(), t.Address, "", nil, func(stored *target) { // the place may have been dropped
		stored.JournalError, stored.JournalFailed = failure, cmp.Or(stored.JournalFailed, time.Now())
		if failure == "" {
			stored.JournalFailed = time.Time{}
		}
	})
}

// publishTo writes the entries that a place lacks, and deletes the files that have been replaced.
func (s *Service) publishTo(ctx context.Context, address string) error {
	_, t, err := s.targetOf(ctx, address)
	if err != nil {
		return err
	}
	p, err := s.OpenPlace(ctx, t.Access)
	if err != nil {
		return err
	}
	defer p.Close()
	if s.onDataDisk(address) {
		p = dataDiskPlace{p, s.Dir}
	}
	in := archive.Archive{Place: p}
	for more := true; more; {
		if t, more, err = s.publishNext(ctx, address, in); err != nil {
			return err
		}
	}
	if len(t.Replaced) == 0 {
		return nil
	}
	for _, name := range t.Replaced {
		if err := in.DeleteDecisions(ctx, name); err != nil && !errors.Is(err, place.ErrLocked) { // tendJournal deletes those later
			return err
		}
	}
	return s.note(ctx, system(), address, "", nil, func(stored *target) {
		stored.Replaced = slices.DeleteFunc(stored.Replaced, func(name string) bool { return slices.Contains(t.Replaced, name) })
	})
}

func (s *Service) targetOf(ctx context.Context, address string) (*settings, *target, error) {
	set, err := s.settings(ctx)
	if err != nil {
		return nil, nil, err
	}
	t, err := set.find(address)
	return set, t, err
}

// publishNext writes one file, and reports whether it has. Otherwise the result is the state of a place that is up to date.
func (s *Service) publishNext(ctx context.Context, address string, in archive.Archive) (_ *target, wrote bool, err error) {
	set, t, err := s.targetOf(ctx, address)
	if err != nil {
		return nil, false, err
	}
	ctx = store.ForAll(ctx)
	var next journalFile
	var entries []decision.Entry
	var kept int
	err = s.DB.View(ctx, func(tx *store.Tx) (err error) {
		next, entries, kept, err = nextJournalFile(ctx, tx, t)
		return err
	})
	if err != nil || len(entries) == 0 {
		return t, false, err
	}
	if err := s.mayPublish(ctx, set, t, in); err != nil {
		return nil, false, err
	}
	content := journalContent{Entries: entries, Key: s.Ring.ExportOwn()}
	defer clear(content.Key)
	if next.Name, err = in.PutDecisions(ctx, set.Recipient, next.UpTo, content); err != nil {
		return nil, false, err
	}
	return t, true, s.note(ctx, system(), address, "", nil, func(stored *target) {
		if !slices.Equal(stored.Journal, t.Journal) { // a backup has asked for a rewrite meanwhile
			stored.Replaced = append(stored.Replaced, next.Name)
			return
		}
		for _, merged := range t.Journal[kept:] {
			stored.Replaced = append(stored.Replaced, merged.Name)
		}
		stored.Journal = append(stored.Journal[:kept], next)
	})
}

// nextJournalFile returns the file with the next entries that t lacks, and how many of t's files it does not take in.
func nextJournalFile(ctx context.Context, tx *store.Tx, t *target) (next journalFile, entries []decision.Entry, kept int, err error) {
	next.After, kept = t.publishedUpTo(), len(t.Journal)
	entries, next.UpTo, err = decision.Page(ctx, tx, next.After, maxFileEntries)
	if err != nil || len(entries) == 0 {
		return next, nil, kept, err
	}
	size := len(entries)
	for kept > 0 && t.Journal[kept-1].Entries <= 2*size && t.Journal[kept-1].Entries+size <= maxFileEntries {
		kept--
		next.After, size = t.Journal[kept].After, size+t.Journal[kept].Entries
	}
	if kept < len(t.Journal) {
		entries, next.UpTo, err = decision.Page(ctx, tx, next.After, maxFileEntries)
	}
	next.Entries = len(entries)
	return next, entries, kept, err
}

// mayPublish refuses a place that is not mounted or that another copy of the server has taken over, and a key that must not be used.
func (s *Service) mayPublish(ctx context.Context, set *settings, t *target, in archive.Archive) error {
	switch {
	case set.Recipient == "":
		return errNoKey
	case s.lastKey(set) != s.fingerprint(set.Recipient):
		return errKeyReplaced
	}
	found, err := s.owner(ctx, in, false)
	if err != nil {
		return err
	}
	if found == "" {
		return errors.New("the place is empty; mount its disk")
	}
	_, now, err := s.targetOf(ctx, t.Address) // a backup may have claimed the place meanwhile
	if err != nil {
		return err
	}
	if known := slices.Concat(t.Tokens, now.Tokens); !slices.Contains(known, found) && !slices.Contains(known, tokenPromoted) {
		return errCopy
	}
	return nil
}

// tendJournal has the journal written again if one of its files in a claimed place is damaged. It also deletes the files
// that another state of the server has left, once every backup in the place is later than they are.
func (s *Service) tendJournal(ctx context.Context, address string, in archive.Archive) error {
	if _, busy := s.publishing.LoadOrStore(address, true); busy {
		return nil // its files are changing; the next backup looks again
	}
	defer s.decided.Notify()
	defer s.publishing.Delete(address)
	_, t, err := s.targetOf(ctx, address)
	if err != nil {
		return err
	}
	files, err := in.DecisionFiles(ctx)
	if err != nil {
		return err
	}
	for _, f := range t.Journal {
		delete(files, f.Name)
		err := in.CheckDecisions(ctx, f.Name)
		if archive.IsLost(err) {
			s.reportFaults(ctx, address, []archive.Fault{{Err: err}})
			return s.note(ctx, system(), address, "", nil, (*target).rewriteJournal)
		}
		if err != nil {
			return err
		}
	}
	for name, upTo := range files {
		if len(t.Backups) == 0 || upTo >= t.Backups[0].UnixMicro() {
			continue
		}
		if err := in.DeleteDecisions(ctx, name); err != nil && !errors.Is(err, place.ErrLocked) {
			return errs.While("delete old decisions", err)
		}
	}
	return nil
}
