-- +goose Up

-- The channels of a type whose readings were sent as true or false. The history has them as 1 and 0.
CREATE TABLE boolean_channel (
    org     TEXT NOT NULL,
    type    TEXT NOT NULL,
    channel TEXT NOT NULL,
    CONSTRAINT boolean_channel_pk PRIMARY KEY (org, type, channel),
    CONSTRAINT boolean_channel_type_fk FOREIGN KEY (org, type) REFERENCES device_type (org, id) ON DELETE CASCADE
);
