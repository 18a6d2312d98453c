-- What administrators have decided about members, apart from what a sign-in provider says of them.

-- +goose Up

-- role and expires_at stay what holds. For a member from a provider, they follow from these two pairs.
-- An empty provider_role means that the member has not signed in since this step.
ALTER TABLE member ADD COLUMN provider_role TEXT NOT NULL DEFAULT '';
ALTER TABLE member ADD COLUMN provider_until BIGINT NOT NULL DEFAULT 0;
ALTER TABLE member ADD COLUMN role_limit TEXT NOT NULL DEFAULT '';
ALTER TABLE member ADD COLUMN ends_at BIGINT NOT NULL DEFAULT 0;

-- From the latest sign-in: the sealed JSON of the groups, and a keyed hash of the name.
ALTER TABLE member ADD COLUMN provider_groups TEXT NOT NULL DEFAULT '';
ALTER TABLE member ADD COLUMN provider_name TEXT NOT NULL DEFAULT '';

-- Sealed: the address at which the member was invited, or that their provider has verified.
ALTER TABLE member ADD COLUMN address TEXT NOT NULL DEFAULT '';

-- Who may not come back through single sign-on. It outlasts providers and accounts, so it has only keyed hashes:
-- of a subject with its issuer, or of an address without one.
CREATE TABLE removed_member (
    org        TEXT   NOT NULL,
    person     TEXT   NOT NULL,
    hash       TEXT   NOT NULL,
    issuer     TEXT   NOT NULL,
    removed_at BIGINT NOT NULL,
    CONSTRAINT removed_member_pk PRIMARY KEY (org, person, hash),
    CONSTRAINT removed_member_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- Whoever has had rights through a provider and is no member now was removed before this step.
INSERT INTO removed_member (org, person, hash, issuer, removed_at)
SELECT s.org, s.person, CASE WHEN s.sealed_subject = '' THEN '' ELSE s.subject END, v.issuer, MAX(f.ended_at)
FROM sign_in_subject s
JOIN sign_in_provider v ON v.uid = s.provider
JOIN rights_fact f ON f.org = s.org AND f.kind = 'person' AND f.name = s.person
WHERE NOT EXISTS (SELECT 1 FROM member m WHERE m.org = s.org AND m.person = s.person)
GROUP BY s.org, s.person, s.subject, s.sealed_subject, v.issuer;
