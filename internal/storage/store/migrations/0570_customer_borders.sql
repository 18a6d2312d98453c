-- +goose Up
-- The credentials of gateways that were issued by accounts limited to groups, and those groups.
CREATE TABLE gateway_credential (
    org           TEXT   NOT NULL,
    id            TEXT   NOT NULL, -- for an enrolment its id, which is also the line of its certificates
    type          TEXT   NOT NULL,
    device        TEXT   NOT NULL,
    token_version BIGINT NOT NULL, -- 0: it is an enrolment
    incident      TEXT   NOT NULL DEFAULT '', -- that has withdrawn the token, and may restore it
    CONSTRAINT gateway_credential_pk PRIMARY KEY (org, id),
    CONSTRAINT gateway_credential_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE
);
CREATE INDEX gateway_credential_device ON gateway_credential (org, type, device);

CREATE TABLE gateway_credential_group (
    org        TEXT NOT NULL,
    credential TEXT NOT NULL,
    group_id   TEXT NOT NULL,
    CONSTRAINT gateway_credential_group_pk PRIMARY KEY (org, credential, group_id),
    CONSTRAINT gateway_credential_group_credential_fk FOREIGN KEY (org, credential) REFERENCES gateway_credential (org, id) ON DELETE CASCADE,
    CONSTRAINT gateway_credential_group_group_fk FOREIGN KEY (org, group_id) REFERENCES resource_group (org, id) ON DELETE CASCADE
);
CREATE INDEX gateway_credential_group_group ON gateway_credential_group (org, group_id);

-- The device has reported metadata that would change its groups, and has replaced that report since.
ALTER TABLE device ADD COLUMN report_replaced BOOLEAN NOT NULL DEFAULT FALSE;

-- An account that is limited to groups made the token, so it ends when its device leaves a group.
ALTER TABLE enrolment ADD COLUMN limited BOOLEAN NOT NULL DEFAULT FALSE;
-- The makers of older tokens are unknown, so those count as limited wherever groups exist.
UPDATE enrolment SET limited = TRUE WHERE org IN (SELECT org FROM resource_group);

-- The API key that made an invitation.
ALTER TABLE invitation ADD COLUMN maker_key TEXT NOT NULL DEFAULT '';

-- Invitations end with their groups and teams. These statements remove those that have outlived one: they list
-- more names than there are groups or teams of those names from before the invitation.
DELETE FROM invitation WHERE group_ids <> '' AND length(group_ids) - length(replace(group_ids, ' ', '')) + 1 > (
    SELECT COUNT(*) FROM (
        SELECT org, id, created_at FROM resource_group WHERE state <> 'deleting'
        UNION
        SELECT org, 'gw_def_res_grp:' || org || ':' || type || ':' || id, created_at FROM device WHERE class = 'Gateway'
    ) AS g
    WHERE g.org = invitation.org AND g.created_at <= invitation.created_at
        AND replace(' ' || invitation.group_ids || ' ', ' ' || g.id || ' ', '') <> ' ' || invitation.group_ids || ' '
);
DELETE FROM invitation WHERE teams <> '' AND length(teams) - length(replace(teams, ' ', '')) + 1 > (
    SELECT COUNT(*) FROM team t
    WHERE t.org = invitation.org AND t.created_at <= invitation.created_at
        AND replace(' ' || invitation.teams || ' ', ' ' || t.id || ' ', '') <> ' ' || invitation.teams || ' '
);
