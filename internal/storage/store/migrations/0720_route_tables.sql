-- Routes remember the tables that they have used, and so notice when a table or a column disappears.

-- +goose Up

-- route is as in route_failure. place is a hash of the table's address, and used the JSON of a destination.Usage.
CREATE TABLE route_table (
    org   TEXT NOT NULL,
    route TEXT NOT NULL,
    place TEXT NOT NULL,
    used  TEXT NOT NULL,
    CONSTRAINT route_table_pk PRIMARY KEY (org, route, place),
    CONSTRAINT route_table_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
