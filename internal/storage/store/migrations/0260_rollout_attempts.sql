-- What devices run, and how far their attempts to install have come. Times are microseconds.

-- +goose Up

-- The version of an artifact that a device was last known to run.
CREATE TABLE device_software (
    org        TEXT   NOT NULL,
    type       TEXT   NOT NULL,
    device     TEXT   NOT NULL,
    name       TEXT   NOT NULL,
    version    TEXT   NOT NULL,
    changed_at BIGINT NOT NULL,
    CONSTRAINT device_software_pk PRIMARY KEY (org, type, device, name),
    CONSTRAINT device_software_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE
);

-- hawkBit devices that have consented to all updates in advance.
CREATE TABLE device_auto_confirm (
    org        TEXT   NOT NULL,
    type       TEXT   NOT NULL,
    device     TEXT   NOT NULL,
    initiator  TEXT   NOT NULL,
    remark     TEXT   NOT NULL,
    created_at BIGINT NOT NULL,
    CONSTRAINT device_auto_confirm_pk PRIMARY KEY (org, type, device),
    CONSTRAINT device_auto_confirm_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE
);

ALTER TABLE rollout ADD COLUMN was_done BOOLEAN NOT NULL DEFAULT FALSE;
UPDATE rollout SET was_done = TRUE WHERE state = 'done';

-- The columns are fields of a rollout.Target.
ALTER TABLE rollout_device ADD COLUMN offered   TEXT    NOT NULL DEFAULT '';
ALTER TABLE rollout_device ADD COLUMN pending   BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE rollout_device ADD COLUMN partial   BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE rollout_device ADD COLUMN confirmed BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE rollout_device ADD COLUMN tries     BIGINT  NOT NULL DEFAULT 0;
ALTER TABLE rollout_device ADD COLUMN fallbacks BIGINT  NOT NULL DEFAULT 0;
ALTER TABLE rollout_device ADD COLUMN cause     TEXT    NOT NULL DEFAULT '';
ALTER TABLE rollout_device ADD COLUMN logged    TEXT    NOT NULL DEFAULT '';

UPDATE rollout_device SET offered = (SELECT version FROM rollout r WHERE r.org = rollout_device.org AND r.id = rollout_device.rollout) WHERE phase > 0;
UPDATE rollout_device SET offered = previous WHERE state IN ('reverting', 'reverted') OR state = 'stuck' AND reason LIKE '%cannot go back: no result within %';
UPDATE rollout_device SET cause = 'silence' WHERE installed = (state = 'stuck') AND state IN ('failed', 'stuck') AND reason LIKE '%no result within % of the download';
UPDATE rollout_device SET pending = TRUE WHERE state IN ('updating', 'reverting') OR cause = 'silence';

-- Earlier releases believed a hawkBit device that reported a success without a download.
UPDATE rollout_device SET state = 'skipped', installed = FALSE, reason = 'reported a success without downloading the file'
    WHERE state IN ('watching', 'healthy') AND via = 'hawkbit' AND fetched = 0;

INSERT INTO device_software (org, type, device, name, version, changed_at)
    SELECT t.org, t.type, t.device, r.name, CASE WHEN t.installed THEN r.version ELSE t.previous END, CASE WHEN t.changed_at > 0 THEN t.changed_at ELSE r.created_at END
    FROM rollout_device t JOIN rollout r ON r.org = t.org AND r.id = t.rollout
    WHERE NOT t.superseded AND (t.installed OR t.state = 'reverted');
