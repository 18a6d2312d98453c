-- Rollouts give devices back to each other, and know the habits of each.

-- +goose Up

-- resumes is the state that a rollout returns to when later ones give its devices back. keep repeats that field of the plan.
ALTER TABLE rollout ADD COLUMN resumes TEXT    NOT NULL DEFAULT '';
ALTER TABLE rollout ADD COLUMN keep    BOOLEAN NOT NULL DEFAULT FALSE;

-- The columns are fields of a rollout.Target. Durations are nanoseconds.
ALTER TABLE rollout_device ADD COLUMN initial      TEXT    NOT NULL DEFAULT '';
ALTER TABLE rollout_device ADD COLUMN released     TEXT    NOT NULL DEFAULT '';
ALTER TABLE rollout_device ADD COLUMN named        BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE rollout_device ADD COLUMN wakings      BIGINT  NOT NULL DEFAULT 0;
ALTER TABLE rollout_device ADD COLUMN habit_period BIGINT  NOT NULL DEFAULT 0;
ALTER TABLE rollout_device ADD COLUMN habit_sleep  BIGINT  NOT NULL DEFAULT 0;
ALTER TABLE rollout_device ADD COLUMN habit_poll   BIGINT  NOT NULL DEFAULT 0;
ALTER TABLE rollout_device ADD COLUMN habit_abrupt BOOLEAN NOT NULL DEFAULT FALSE;

-- A rollout that is under way may still replace what its devices are known to run.
UPDATE rollout_device SET initial = CASE WHEN installed THEN previous ELSE COALESCE((
    SELECT w.version FROM device_software w JOIN rollout r ON r.org = w.org AND r.name = w.name
    WHERE r.org = rollout_device.org AND r.id = rollout_device.rollout AND w.type = rollout_device.type AND w.device = rollout_device.device
        AND (w.changed_at <= r.created_at OR rollout_device.phase > 0 AND rollout_device.state <> 'skipped')), '') END
    WHERE NOT superseded;

-- Earlier releases stopped following a device when a later rollout took it over.
UPDATE rollout_device SET installed = FALSE WHERE superseded AND installed AND NOT EXISTS (
    SELECT 1 FROM device_software w JOIN rollout r ON r.org = w.org AND r.name = w.name
    WHERE r.org = rollout_device.org AND r.id = rollout_device.rollout AND w.type = rollout_device.type AND w.device = rollout_device.device
        AND LTRIM(w.version, 'vV') = LTRIM(r.version, 'vV'));

-- The firmware version that a managed device has named last. The one in its description may be the owner's.
ALTER TABLE managed_device ADD COLUMN named_version TEXT NOT NULL DEFAULT '';
