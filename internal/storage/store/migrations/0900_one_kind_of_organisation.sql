-- An organisation's profile only names its first settings. These columns have the present ones.

-- +goose Up

ALTER TABLE org ADD COLUMN watson BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE org ADD COLUMN own_topics BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE org ADD COLUMN hemtjanst BOOLEAN NOT NULL DEFAULT FALSE;
UPDATE org SET watson = (profile = 'iot-2'), own_topics = (profile <> 'iot-2'), hemtjanst = (profile = 'home');

-- Clients may have used the topics below iot-2/type/TYPE/ as their own, so an existing type does not take them.
-- The type of an edge agent does, because its readings were discarded.
ALTER TABLE device_type ADD COLUMN own_topics_only BOOLEAN NOT NULL DEFAULT FALSE;
UPDATE device_type SET own_topics_only = TRUE
WHERE org IN (SELECT id FROM org WHERE profile <> 'iot-2')
    AND NOT EXISTS (SELECT 1 FROM edge_device e WHERE e.org = device_type.org AND e.type = device_type.id AND e.reported_at > 0);

-- Says that nobody has chosen the user's rules, so that they follow those of the organisation.
-- Where the organisation has rules already, "allow #" stays as the user's own: its clients may depend on that.
ALTER TABLE mqtt_user ADD COLUMN default_rules BOOLEAN NOT NULL DEFAULT FALSE;
UPDATE mqtt_user SET default_rules = TRUE
WHERE rules = '[{"Action":"publish","Filter":"#","Deny":false},{"Action":"subscribe","Filter":"#","Deny":false},{"Action":"receive","Filter":"#","Deny":false}]'
    AND org IN (SELECT id FROM org WHERE rules IN ('', '[]', 'null'))
    AND NOT EXISTS (SELECT 1 FROM audit_search a WHERE a.org = mqtt_user.org AND a.target = mqtt_user.name AND a.action = 'user.rules');
ALTER TABLE org ADD COLUMN open_users_untold BOOLEAN NOT NULL DEFAULT FALSE;
UPDATE org SET open_users_untold = TRUE WHERE rules NOT IN ('', '[]', 'null');

-- The values of a home's devices are no longer recorded by their topics too, unless a filter names them.
-- A home whose alarm rules or dashboards may use those topics gets that filter.
UPDATE history_setting SET topics = '#'
WHERE enabled AND topics = '' AND NOT mapped_only AND org IN (SELECT id FROM org WHERE profile = 'home')
    AND (org IN (SELECT org FROM alarm_rule) OR org IN (SELECT org FROM dashboard));

-- An organisation that gets topics of its own does not begin to record them all.
UPDATE history_setting SET mapped_only = TRUE WHERE org IN (SELECT id FROM org WHERE profile = 'iot-2');

-- Devices are recorded wherever the whole audit log shows that nobody has turned the history off.
INSERT INTO history_setting (org, enabled)
    SELECT id, FALSE FROM org WHERE profile <> 'iot-2' AND id NOT IN (SELECT org FROM history_setting);
UPDATE history_setting SET enabled = TRUE, mapped_only = TRUE
WHERE NOT enabled AND topics = '' AND org IN (SELECT id FROM org WHERE profile <> 'iot-2')
    AND EXISTS (SELECT 1 FROM audit_search a WHERE a.org = history_setting.org AND a.action = 'org.create')
    AND NOT EXISTS (SELECT 1 FROM audit_search a WHERE a.org = history_setting.org AND a.action = 'history.update');
