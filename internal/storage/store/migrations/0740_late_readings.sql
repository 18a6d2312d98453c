-- Readings that arrive late are judged by alarm rules and computed by formulas afterwards.

-- +goose Up

-- reading_ms is when the alarm was due by its device's clock; 0 in earlier rows. found_at is set if it was over when it was found.
ALTER TABLE alarm ADD COLUMN reading_ms BIGINT NOT NULL DEFAULT 0;
ALTER TABLE alarm ADD COLUMN found_at   BIGINT NOT NULL DEFAULT 0;

-- The late readings of one hour that a rule has yet to judge. from_ms and to_ms are their own times, and the others the server's.
CREATE TABLE alarm_late (
    org        TEXT   NOT NULL,
    rule       TEXT   NOT NULL,
    source     TEXT   NOT NULL,
    hour       BIGINT NOT NULL,
    from_ms    BIGINT NOT NULL,
    to_ms      BIGINT NOT NULL,
    first_ms   BIGINT NOT NULL,
    arrived_ms BIGINT NOT NULL,
    retry_ms   BIGINT NOT NULL DEFAULT 0,
    CONSTRAINT alarm_late_pk PRIMARY KEY (org, rule, source, hour),
    CONSTRAINT alarm_late_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- The same for all formulas of a device.
CREATE TABLE formula_late (
    org        TEXT   NOT NULL,
    source     TEXT   NOT NULL,
    from_ms    BIGINT NOT NULL,
    to_ms      BIGINT NOT NULL,
    first_ms   BIGINT NOT NULL,
    arrived_ms BIGINT NOT NULL,
    CONSTRAINT formula_late_pk PRIMARY KEY (org, source),
    CONSTRAINT formula_late_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
