-- Devices that are managed, what they are asked to do, and how far they are with it.

-- +goose Up

-- supports are words with spaces between them. dormant_at is when it is managed no
-- more unless it says so again, 0: never. firmware is a JSON object.
CREATE TABLE managed_device (
    org        TEXT   NOT NULL,
    type       TEXT   NOT NULL,
    device     TEXT   NOT NULL,
    supports   TEXT   NOT NULL,
    dormant_at BIGINT NOT NULL,
    active_at  BIGINT NOT NULL,
    firmware   TEXT   NOT NULL,
    CONSTRAINT managed_device_pk PRIMARY KEY (org, type, device),
    CONSTRAINT managed_device_device_fk FOREIGN KEY (org, type, device)
        REFERENCES device (org, type, id) ON DELETE CASCADE
);
CREATE INDEX managed_device_by_end ON managed_device (dormant_at) WHERE dormant_at <> 0;

-- parameters is a JSON object. cancelled_at 0: nobody has cancelled it.
CREATE TABLE management_request (
    org          TEXT   NOT NULL,
    id           TEXT   NOT NULL,
    action       TEXT   NOT NULL,
    parameters   TEXT   NOT NULL,
    maker        TEXT   NOT NULL,
    created_at   BIGINT NOT NULL,
    expires_at   BIGINT NOT NULL,
    cancelled_at BIGINT NOT NULL DEFAULT 0,
    CONSTRAINT management_request_pk PRIMARY KEY (org, id),
    CONSTRAINT management_request_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- One device of a request. asked is the id of what it was asked last. send_at is when
-- that is to be sent, 0: it was.
CREATE TABLE management_target (
    org        TEXT   NOT NULL,
    request    TEXT   NOT NULL,
    type       TEXT   NOT NULL,
    device     TEXT   NOT NULL,
    status     BIGINT NOT NULL,
    message    TEXT   NOT NULL DEFAULT '',
    stage      BIGINT NOT NULL,
    reached    BIGINT NOT NULL DEFAULT 0,
    asked      TEXT   NOT NULL,
    sends      BIGINT NOT NULL DEFAULT 0,
    sent_at    BIGINT NOT NULL DEFAULT 0,
    send_at    BIGINT NOT NULL,
    expires_at BIGINT NOT NULL,
    updated_at BIGINT NOT NULL,
    CONSTRAINT management_target_pk PRIMARY KEY (org, request, type, device),
    CONSTRAINT management_target_request_fk FOREIGN KEY (org, request)
        REFERENCES management_request (org, id) ON DELETE CASCADE,
    CONSTRAINT management_target_device_fk FOREIGN KEY (org, type, device)
        REFERENCES device (org, type, id) ON DELETE CASCADE
);
CREATE INDEX management_target_by_device ON management_target (org, type, device, request);
CREATE INDEX management_target_to_send ON management_target (send_at) WHERE send_at <> 0;
CREATE INDEX management_target_to_end ON management_target (expires_at) WHERE status = 1;

-- Actions that an organisation has thought of. bundle is a JSON object.
CREATE TABLE action_bundle (
    org        TEXT   NOT NULL,
    id         TEXT   NOT NULL,
    bundle     TEXT   NOT NULL,
    updated_at BIGINT NOT NULL,
    CONSTRAINT action_bundle_pk PRIMARY KEY (org, id),
    CONSTRAINT action_bundle_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
