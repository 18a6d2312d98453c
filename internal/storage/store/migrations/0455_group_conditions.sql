-- Groups of any size, and groups whose members follow from a condition.

-- +goose Up

-- reported says that the condition looks at what devices report, so that the group cannot grant access.
-- state is empty, 'filling' or 'deleting'. filled_to is the last device, as TYPE:ID, that filling has looked at.
ALTER TABLE resource_group ADD COLUMN condition TEXT NOT NULL DEFAULT '';
ALTER TABLE resource_group ADD COLUMN reported BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE resource_group ADD COLUMN state TEXT NOT NULL DEFAULT '';
ALTER TABLE resource_group ADD COLUMN filled_to TEXT NOT NULL DEFAULT '';
ALTER TABLE resource_group ADD COLUMN members BIGINT NOT NULL DEFAULT 0;
UPDATE resource_group SET members =
    (SELECT COUNT(*) FROM resource_group_device m WHERE m.org = resource_group.org AND m.group_id = resource_group.id);
CREATE INDEX resource_group_with_condition ON resource_group (org, id) WHERE condition <> '';
CREATE INDEX resource_group_unfinished ON resource_group (org, id) WHERE state <> '';

-- The owner's metadata, once the device has reported other metadata. Empty: metadata is the owner's.
ALTER TABLE device ADD COLUMN stated_metadata TEXT NOT NULL DEFAULT '';

-- What a group's defaults add to the version of each member.
ALTER TABLE state_group_default ADD COLUMN member_version BIGINT NOT NULL DEFAULT 0;
