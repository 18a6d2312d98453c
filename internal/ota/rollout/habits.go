package rollout

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	// A device may connect fasterBy times as often as before its update, and stay away longerBy times as long.
	fasterBy = 3
	longerBy = 2

	// A longer absence does not count as a habit. The time between polls is known from one sample only.
	maxSleep    = 7 * 24 * time.Hour
	maxPollTime = 2 * 24 * time.Hour

	// A connection that has lasted for steadyAfter shows that the device does not sleep.
	steadyAfter = 10 * time.Minute
	// unknownSleep is how long a device may sleep if it has not yet been seen to wake up.
	unknownSleep = 25 * time.Hour
)

// habits are how a device behaved before its update. Its health is measured against them. A zero field is unknown.
type habits struct {
	period time.Duration // from one MQTT connection to the next
	sleep  time.Duration // how long it stays disconnected
	poll   time.Duration // from one request for updates to the next
	abrupt bool          // it usually goes without a DISCONNECT, as many do for a deep sleep
}

func readHabits(ctx context.Context, tx *store.Tx, org auth.OrgID, t Target, now time.Time) (habits, error) {
	var log string
	var polled time.Time
	q := `SELECT ` + presence.ConnectionLog + `, ` + presence.LastReport + ` FROM rollout_device t` + withConnections + `
		WHERE t.org = $1 AND t.type = $2 AND t.device = $3 LIMIT 1`
	if err := tx.QueryRowContext(ctx, q, org, t.Type, t.Device).Scan(&log, store.Time(&polled)); err != nil {
		return habits{}, err
	}
	sessions := presence.Sessions(log)
	if before, err := habitsBeforeFailure(ctx, tx, org, t, sessions); err != nil || len(before) > 0 {
		return cmp.Or(before...), err
	}
	h := habitsOf(sessions, now)
	if gap := now.Sub(polled); gap <= maxPollTime && !h.isSteady() {
		h.poll = gap
	}
	return h, nil
}

// habitsBeforeFailure returns the habits from before a failed update, if sessions includes the device's connections since that update.
// Otherwise a boot loop would become the baseline for its own fix. The result has at most one element.
func habitsBeforeFailure(ctx context.Context, tx *store.Tx, org auth.OrgID, t Target, sessions []presence.Session) ([]habits, error) {
	if len(sessions) == 0 {
		return nil, nil
	}
	const q = `SELECT habit_period, habit_sleep, habit_poll, habit_abrupt FROM rollout_device WHERE org = $1 AND type = $2 AND device = $3
		AND connects + wakings > 0 AND (reason <> '' OR state IN ('watching', 'to_revert', 'reverting')) AND (installed OR changed_at >= $4)
		ORDER BY started_at DESC LIMIT 1`
	fields := func(h *habits) []any { return []any{&h.period, &h.sleep, &h.poll, &h.abrupt} }
	return store.Collect(ctx, tx, fields, q, org, t.Type, t.Device, sessions[0].Began.UnixMicro())
}

// habitsOf sums up a device's last connections, the oldest first.
//
// For example, a meter that connects for two seconds at 9, 10, 11 and 13 o'clock has a period of one hour, and sleeps for two.
func habitsOf(sessions []presence.Session, now time.Time) habits {
	if len(sessions) == 0 {
		return habits{}
	}
	var periods, lengths, absences []time.Duration
	broken := 0
	for i, x := range sessions {
		next := now
		if i+1 < len(sessions) {
			next = sessions[i+1].Began
			periods = append(periods, next.Sub(x.Began))
		}
		if x.Ended.IsZero() {
			lengths = append(lengths, next.Sub(x.Began))
			continue
		}
		lengths = append(lengths, x.Ended.Sub(x.Began))
		absences = append(absences, next.Sub(x.Ended))
		if !x.Proper {
			broken++
		}
	}
	lastLength := lengths[len(lengths)-1]
	if len(periods) == 0 || lastLength > fasterBy*median(periods) { // it has not been seen to wake up, or has since stayed connected
		return habits{period: lastLength}
	}
	h := habits{period: median(periods), abrupt: len(absences) > 1 && 2*broken > len(absences)}
	switch {
	case len(absences) > 0 && slices.Max(absences) > slices.Max(lengths):
		h.sleep = min(slices.Max(absences), maxSleep)
	case len(absences) > 2: // it is mostly connected, so one long outage is no habit
		h.sleep = min(median(absences), maxSleep)
	}
	return h
}

func median(all []time.Duration) time.Duration { return slices.Sorted(slices.Values(all))[len(all)/2] }

// isSteady reports whether the device is known to stay connected.
func (h habits) isSteady() bool { return h.sleep == 0 && h.period >= steadyAfter }

// connectsIn returns how many connections within d are normal for these habits.
func (h habits) connectsIn(d time.Duration) int {
	if h.period <= 0 {
		return 0
	}
	return int(fasterBy * d / h.period)
}

// absence returns how long the device may stay disconnected, beyond the plan's grace.
func (h habits) absence() time.Duration { return longerBy * h.sleep }

// silence returns how long the device may say nothing about its update, beyond the plan's timeout.
func (h habits) silence() time.Duration { return longerBy * max(h.sleep, h.poll) }

// describe names a limit of the plan together with what the habits add to it.
func describe(text string, limit, added time.Duration) string {
	if added < time.Second {
		return text
	}
	return (limit + added).Round(time.Second).String()
}
