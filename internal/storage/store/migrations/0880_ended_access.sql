-- +goose Up

-- Which of a CA's revocation lists is stored, as ca.ListVersion writes it. It is '' for a list from before this step.
ALTER TABLE client_authority ADD COLUMN list_version TEXT NOT NULL DEFAULT '';
ALTER TABLE client_list ADD COLUMN list_version TEXT NOT NULL DEFAULT '';

-- Who was shown an enrolment token. maker is '' for a token from before this step.
ALTER TABLE enrolment ADD COLUMN maker_kind BIGINT NOT NULL DEFAULT 0;
ALTER TABLE enrolment ADD COLUMN maker TEXT NOT NULL DEFAULT '';
