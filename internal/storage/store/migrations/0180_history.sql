-- What each organisation records, and people's dashboards. The readings themselves
-- are in the folder history/.

-- +goose Up

-- An organisation without a row records nothing. topics has one filter on each line.
-- A retention of 0 days means the default.
CREATE TABLE history_setting (
    org         TEXT    NOT NULL,
    enabled     BOOLEAN NOT NULL,
    topics      TEXT    NOT NULL DEFAULT '',
    raw_days    BIGINT  NOT NULL DEFAULT 0,
    minute_days BIGINT  NOT NULL DEFAULT 0,
    hour_days   BIGINT  NOT NULL DEFAULT 0,
    day_days    BIGINT  NOT NULL DEFAULT 0,
    CONSTRAINT history_setting_pk PRIMARY KEY (org),
    CONSTRAINT history_setting_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- plots is JSON.
CREATE TABLE dashboard (
    org    TEXT NOT NULL,
    person TEXT NOT NULL,
    name   TEXT NOT NULL,
    plots  TEXT NOT NULL,
    CONSTRAINT dashboard_pk PRIMARY KEY (org, person, name),
    CONSTRAINT dashboard_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE,
    CONSTRAINT dashboard_person_fk FOREIGN KEY (person) REFERENCES person (id) ON DELETE CASCADE
);
