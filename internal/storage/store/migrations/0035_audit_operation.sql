-- What administrators of the installation may see of the audit record: what is of
-- no organisation, and what they did to one.

-- +goose Up

CREATE INDEX audit_search_operation ON audit_search (at, seq) WHERE (org = '' OR action IN ('org.create', 'org.delete', 'org.disable', 'org.enable', 'org.limits',
	'server-name.give', 'server-name.take', 'support.ask'));
