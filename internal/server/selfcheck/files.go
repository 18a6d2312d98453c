package selfcheck

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/base/system"
)

// Percentages of the limit of open files. All clients together may use 80%, and the clients of one address 60%.
const (
	filesWarnAt = 50
	filesFineAt = 40
	filesFailAt = 95
)

// A filesProbe compares the open files of the process with their limit.
type filesProbe struct {
	mu     sync.Mutex // guards the fields below
	status health.Status
	next   time.Time
}

func (p *filesProbe) sample() health.Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	began := time.Now()
	if began.Before(p.next) {
		return p.status
	}
	limit, err := system.Limit(system.OpenFiles)
	if err != nil {
		return health.Status{Kind: health.Files, State: health.Working}
	}
	open, err := countOpenFiles()
	if errors.Is(err, syscall.EMFILE) {
		open = limit
	}
	p.status = judgeFiles(open, min(limit, 1<<30), p.status.State)
	p.next = began.Add(min(1000*time.Since(began), time.Minute)) // on older kernels, counting takes time for each file
	return p.status
}

// countOpenFiles returns 0 and an error on a system without /proc.
func countOpenFiles() (uint64, error) {
	const dir = "/proc/self/fd"
	if info, err := os.Stat(dir); err == nil && info.Size() > 0 { // since Linux 6.2, that is their number
		return uint64(info.Size()), nil
	}
	entries, err := os.ReadDir(dir)
	return uint64(len(entries)), err
}

func judgeFiles(open, limit uint64, before health.State) health.Status {
	percent := open * 100 / max(limit, 1)
	warned := before == health.Warning || before == health.Failed
	if percent < filesFineAt || percent < filesWarnAt && !warned {
		return health.Status{Kind: health.Files, State: health.Working}
	}
	s := health.Status{
		Kind:   health.Files,
		State:  health.Warning,
		Reason: fmt.Sprintf("the server has %d files and connections open, may have only %d, and refuses clients well before that", open, limit),
		Remedy: "raise the limit of open files, with LimitNOFILE= in the systemd unit or with ulimit -n, and restart the server",
	}
	if percent >= filesFailAt {
		s.State = health.Failed
	}
	return s
}
