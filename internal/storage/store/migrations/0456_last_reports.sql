-- When an application or a gateway last sent an event for a device, in microseconds.

-- +goose Up

CREATE TABLE last_report (
    org         TEXT   NOT NULL,
    type        TEXT   NOT NULL,
    device      TEXT   NOT NULL,
    reported_at BIGINT NOT NULL,
    CONSTRAINT last_report_pk PRIMARY KEY (org, type, device),
    CONSTRAINT last_report_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE
);
