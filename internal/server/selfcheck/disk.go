package selfcheck

import (
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/storage/ballast"
)

const (
	// A disk is low when its free space above ballast.RefuseBelow is less than the smaller of maxMargin and a quarter of its size.
	maxMargin = 2 << 30

	// A disk is filling when it has lost space in each of the last trendSteps periods of sampleEvery,
	// and would be full within warnAhead at the slowest of those rates. So one large file raises no warning.
	sampleEvery = 20 * time.Minute
	trendSteps  = 3
	warnAhead   = 24 * time.Hour
)

const diskRemedy = "free some space or enlarge the disk; keepmq manual guides/storage shows what can go"

// WatchDisk has m watch the free space on the disk of a folder.
func (m *Monitor) WatchDisk(dir string) {
	var disk diskProbe
	m.Watch("disk", func() health.Status {
		usage, err := vfs.Default.GetDiskUsage(dir)
		if err != nil || usage.TotalBytes == 0 { // not every file system reports it
			return health.Status{Kind: health.Disk, State: health.Working}
		}
		return disk.judge(int64(usage.AvailBytes), int64(usage.TotalBytes))
	})
}

// DiskStatus returns the status of a disk from a single sample.
func DiskStatus(free, size int64) health.Status { return new(diskProbe).judge(free, size) }

// A diskProbe follows the free space of a disk.
type diskProbe struct {
	mu      sync.Mutex // guards the fields below
	state   health.State
	samples []int64 // of the free bytes, oldest first
	sampled time.Time
}

// judge returns the status of a disk. It has hysteresis: leaving a state needs more free space than the level that caused it.
func (d *diskProbe) judge(free, size int64) health.Status {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.sampled) >= sampleEvery {
		d.samples = append(d.samples[max(len(d.samples)-trendSteps, 0):], free)
		d.sampled = time.Now()
	}
	fullBelow := int64(ballast.RefuseBelow)
	margin := min(size/4, maxMargin)
	ahead := warnAhead
	if d.state == health.Failed {
		fullBelow = ballast.ResumeAt
	}
	if d.state == health.Warning {
		margin += margin / 8
		ahead *= 2
	}
	s := health.Status{Kind: health.Disk, State: health.Warning, Remedy: diskRemedy}
	switch hours := d.hoursLeft(free); {
	case free < fullBelow:
		s.State = health.Failed
		s.Reason = fmt.Sprintf("the disk is full: %d MiB are free, and storing messages needs %d", free>>20, ballast.ResumeAt>>20)
	case free < ballast.RefuseBelow+margin:
		s.Reason = fmt.Sprintf("the disk is nearly full: %d MiB are free, and below %d messages are refused", free>>20, ballast.RefuseBelow>>20)
	case hours < ahead.Hours():
		s.Reason = fmt.Sprintf("the disk is filling: if it goes on as in the last hour, it is full in about %.0f h", math.Ceil(hours))
	default:
		s = health.Status{Kind: health.Disk, State: health.Working}
	}
	d.state = s.State
	return s
}

// hoursLeft estimates when messages will be refused. It is infinite unless the disk loses space steadily.
func (d *diskProbe) hoursLeft(free int64) float64 {
	if len(d.samples) <= trendSteps {
		return math.Inf(1)
	}
	leastLoss := int64(math.MaxInt64)
	for i := range trendSteps {
		leastLoss = min(leastLoss, d.samples[i]-d.samples[i+1])
	}
	if leastLoss <= 0 {
		return math.Inf(1)
	}
	return float64(free-ballast.RefuseBelow) / float64(leastLoss) * sampleEvery.Hours()
}
