-- Rollouts of any size.

-- +goose Up

-- backlog is the JSON of a rollout.backlog: what is still to be done in batches. It is empty without any.
ALTER TABLE rollout ADD COLUMN backlog TEXT NOT NULL DEFAULT '';

-- How many rows of rollout_device are in each state. It changes in the same transactions as they do.
CREATE TABLE rollout_count (
    org     TEXT   NOT NULL,
    rollout TEXT   NOT NULL,
    state   TEXT   NOT NULL,
    total   BIGINT NOT NULL,
    CONSTRAINT rollout_count_pk PRIMARY KEY (org, rollout, state),
    CONSTRAINT rollout_count_rollout_fk FOREIGN KEY (org, rollout) REFERENCES rollout (org, id) ON DELETE CASCADE
);
INSERT INTO rollout_count (org, rollout, state, total)
    SELECT org, rollout, state, COUNT(*) FROM rollout_device GROUP BY org, rollout, state;

CREATE UNIQUE INDEX rollout_device_problems ON rollout_device (org, rollout, type, device) WHERE reason <> '';
