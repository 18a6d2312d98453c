-- Where devices are, and what they say is wrong with them.

-- +goose Up

-- place is a JSON object of numbers.
CREATE TABLE device_location (
    org         TEXT   NOT NULL,
    type        TEXT   NOT NULL,
    device      TEXT   NOT NULL,
    place       TEXT   NOT NULL,
    measured_at BIGINT NOT NULL,
    updated_at  BIGINT NOT NULL,
    CONSTRAINT device_location_pk PRIMARY KEY (org, type, device),
    CONSTRAINT device_location_device_fk FOREIGN KEY (org, type, device)
        REFERENCES device (org, type, id) ON DELETE CASCADE
);

-- Ids are in the order of arrival. size is what counts for how much is kept.
CREATE TABLE device_log (
    org         TEXT   NOT NULL,
    type        TEXT   NOT NULL,
    device      TEXT   NOT NULL,
    id          TEXT   NOT NULL,
    message     TEXT   NOT NULL,
    severity    BIGINT NOT NULL,
    data        BYTEA  NOT NULL,
    size        BIGINT NOT NULL,
    logged_at   BIGINT NOT NULL,
    received_at BIGINT NOT NULL,
    CONSTRAINT device_log_pk PRIMARY KEY (org, type, device, id),
    CONSTRAINT device_log_device_fk FOREIGN KEY (org, type, device)
        REFERENCES device (org, type, id) ON DELETE CASCADE
);
CREATE INDEX device_log_by_age ON device_log (received_at);

CREATE TABLE device_error_code (
    org       TEXT   NOT NULL,
    type      TEXT   NOT NULL,
    device    TEXT   NOT NULL,
    id        TEXT   NOT NULL,
    code      BIGINT NOT NULL,
    logged_at BIGINT NOT NULL,
    CONSTRAINT device_error_code_pk PRIMARY KEY (org, type, device, id),
    CONSTRAINT device_error_code_device_fk FOREIGN KEY (org, type, device)
        REFERENCES device (org, type, id) ON DELETE CASCADE
);
