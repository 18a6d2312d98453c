-- How sure a command's status is, and commands that are served as AWS IoT jobs.

-- +goose Up

-- doubt is a command.Doubt. It is NULL until a reply is judged, also for those of earlier formats.
ALTER TABLE device_command ADD COLUMN doubt TEXT;
-- interim is sealed like reply: the last reply that was not final, or that may be another command's.
ALTER TABLE device_command ADD COLUMN interim BYTEA;
-- job_version is the version of a job's execution, and 0 for any other command.
ALTER TABLE device_command ADD COLUMN job_version BIGINT NOT NULL DEFAULT 0;
-- reply_due is when a job times out or, after an ambiguous reply, when the missing one counts as lost. 0: never.
ALTER TABLE device_command ADD COLUMN reply_due BIGINT NOT NULL DEFAULT 0;
