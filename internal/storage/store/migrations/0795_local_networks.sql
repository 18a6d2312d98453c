-- +goose Up

-- The private address ranges that an administrator has opened to routes and login services.
CREATE TABLE local_network (
    network    TEXT   NOT NULL,
    created_at BIGINT NOT NULL,
    CONSTRAINT local_network_pk PRIMARY KEY (network)
);
