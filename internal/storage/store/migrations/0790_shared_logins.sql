-- A name that several clients use in different ways is not adopted.

-- +goose Up

-- fingerprint has short keyed hashes of the latest login's password, client id and rights.
ALTER TABLE login_client ADD COLUMN fingerprint TEXT NOT NULL DEFAULT '';
-- differs is "passwords" or "rights", once two logins of the name have differed in those.
ALTER TABLE login_client ADD COLUMN differs TEXT NOT NULL DEFAULT '';
