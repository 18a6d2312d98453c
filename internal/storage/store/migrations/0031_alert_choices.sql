-- Which alerts of an organisation a person is told of by e-mail.

-- +goose Up

-- severity is the least: "low", "medium" or "high". often is "now" or "daily". What
-- was before told_at is in a daily e-mail already.
CREATE TABLE alert_choice (
    org      TEXT   NOT NULL,
    person   TEXT   NOT NULL,
    severity TEXT   NOT NULL,
    often    TEXT   NOT NULL,
    told_at  BIGINT NOT NULL,
    CONSTRAINT alert_choice_pk PRIMARY KEY (org, person),
    CONSTRAINT alert_choice_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE,
    CONSTRAINT alert_choice_person_fk FOREIGN KEY (person) REFERENCES person (id) ON DELETE CASCADE
);
CREATE INDEX alert_choice_due ON alert_choice (often, told_at);
