-- What a link may show at most, as the JSON of an iam.Reach. It is empty for a link of an earlier release, until that is converted.

-- +goose Up
ALTER TABLE dashboard_link ADD COLUMN reach TEXT NOT NULL DEFAULT '';
