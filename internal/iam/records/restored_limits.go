package records

import (
	"encoding/json"

	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/decision"
)

// After a restore, each limit is the higher of its two values, because a lower one makes queues, sessions or readings give way.

// KeepHigherLimits makes a column with quota.Limits follow only where the later value is the higher one.
func KeepHigherLimits(c *decision.Change, column string) error {
	var restored, later quota.Limits
	if isNew, err := readLimitColumns(c, column, &restored, &later); err != nil || !isNew {
		return err
	}
	higher := higherLimits(restored, later)
	if higher == (quota.Limits{}) {
		c.Later[column] = ""
		return nil
	}
	text, err := json.Marshal(higher)
	c.Later[column] = string(text)
	return err
}

// KeepHigherKindLimits is KeepHigherLimits for a column that has them by kind of client.
func KeepHigherKindLimits(c *decision.Change, column string) error {
	restored, later := map[string]quota.Limits{}, map[string]quota.Limits{}
	if isNew, err := readLimitColumns(c, column, &restored, &later); err != nil || !isNew {
		return err
	}
	for kind := range restored {
		restored[kind] = higherLimits(restored[kind], later[kind])
		delete(later, kind)
	}
	for kind := range later {
		restored[kind] = higherLimits(quota.Limits{}, later[kind])
	}
	text, err := json.Marshal(restored)
	c.Later[column] = string(text)
	return err
}

// readLimitColumns reports whether the entry has another value than the backup, and then decodes both.
func readLimitColumns(c *decision.Change, column string, restored, later any) (isNew bool, err error) {
	if _, recorded := c.Later[column]; !recorded || c.Restored == nil || c.Later.Text(column) == c.Restored.Text(column) {
		return false, nil
	}
	for text, into := range map[string]any{c.Restored.Text(column): restored, c.Later.Text(column): later} {
		if text == "" {
			continue
		}
		if err := json.Unmarshal([]byte(text), into); err != nil {
			return false, err
		}
	}
	return true, nil
}

// higherLimits compares a limit that is not set by its default. What a full queue does is no amount, and is as in the backup.
func higherLimits(restored, later quota.Limits) quota.Limits {
	was, is := restored.Over(quota.Defaults()), later.Over(quota.Defaults())
	for _, l := range quota.All() {
		if l == quota.ClientQueueFull || was.Get(l) > is.Get(l) {
			later = later.With(l, restored.Get(l))
		}
	}
	return later
}
