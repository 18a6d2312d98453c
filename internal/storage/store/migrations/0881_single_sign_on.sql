-- +goose Up

-- refresh_token is sealed; with it, the provider is asked whether it still knows the subject.
-- joined says that the account is older than this way to sign in, so that the provider does not control it.
ALTER TABLE sign_in_subject ADD COLUMN refresh_token BYTEA;
ALTER TABLE sign_in_subject ADD COLUMN joined BOOLEAN NOT NULL DEFAULT FALSE;

-- For a member from a provider. provider_limit has the groups of devices that the provider last gave, or is '' for all devices.
-- own_limit says that an administrator has chosen the member's groups. invited says that an invitation has set role and groups.
ALTER TABLE member ADD COLUMN provider_limit TEXT NOT NULL DEFAULT '';
ALTER TABLE member ADD COLUMN own_limit BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE member ADD COLUMN invited BOOLEAN NOT NULL DEFAULT FALSE;
UPDATE member SET own_limit = TRUE WHERE provider <> '' AND limited;
