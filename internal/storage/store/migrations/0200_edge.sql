-- Edge agents: their configurations, their last state, and tunnels. Times are microseconds.

-- +goose Up

-- state is the JSON of a link.State. reported_at is 0 until an agent has connected.
CREATE TABLE edge_device (
    org         TEXT   NOT NULL,
    type        TEXT   NOT NULL,
    device      TEXT   NOT NULL,
    state       TEXT   NOT NULL DEFAULT '{}',
    reported_at BIGINT NOT NULL DEFAULT 0,
    wanted      BIGINT NOT NULL DEFAULT 0, -- the newest version's number
    wanted_id   TEXT   NOT NULL DEFAULT '',
    CONSTRAINT edge_device_pk PRIMARY KEY (org, type, device),
    CONSTRAINT edge_device_device_fk FOREIGN KEY (org, type, device)
        REFERENCES device (org, type, id) ON DELETE CASCADE
);

CREATE TABLE edge_version (
    org        TEXT   NOT NULL,
    type       TEXT   NOT NULL,
    device     TEXT   NOT NULL,
    number     BIGINT NOT NULL,
    id         TEXT   NOT NULL,
    comment    TEXT   NOT NULL,
    created_by TEXT   NOT NULL,
    created_at BIGINT NOT NULL,
    outcome    TEXT   NOT NULL DEFAULT '',
    reason     TEXT   NOT NULL DEFAULT '',
    content    TEXT   NOT NULL,
    CONSTRAINT edge_version_pk PRIMARY KEY (org, type, device, number),
    CONSTRAINT edge_version_device_fk FOREIGN KEY (org, type, device)
        REFERENCES device (org, type, id) ON DELETE CASCADE
);

-- id derives from the certificate's public key, so a key serves one tunnel.
CREATE TABLE edge_tunnel (
    org          TEXT   NOT NULL,
    id           TEXT   NOT NULL,
    type         TEXT   NOT NULL,
    device       TEXT   NOT NULL,
    target       TEXT   NOT NULL,
    reason       TEXT   NOT NULL,
    seconds      BIGINT NOT NULL,
    certificate  BYTEA  NOT NULL,
    state        TEXT   NOT NULL,
    requested_by TEXT   NOT NULL,
    requester    TEXT   NOT NULL,
    requested_at BIGINT NOT NULL,
    approved_by  TEXT   NOT NULL DEFAULT '',
    ends_at      BIGINT NOT NULL,
    ending       TEXT   NOT NULL DEFAULT '',
    CONSTRAINT edge_tunnel_pk PRIMARY KEY (org, id),
    CONSTRAINT edge_tunnel_device_fk FOREIGN KEY (org, type, device)
        REFERENCES device (org, type, id) ON DELETE CASCADE
);
CREATE INDEX edge_tunnel_by_device ON edge_tunnel (org, type, device);

CREATE TABLE edge_policy (
    org         TEXT    NOT NULL,
    consent     BOOLEAN NOT NULL DEFAULT FALSE,
    max_seconds BIGINT  NOT NULL,
    CONSTRAINT edge_policy_pk PRIMARY KEY (org),
    CONSTRAINT edge_policy_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
