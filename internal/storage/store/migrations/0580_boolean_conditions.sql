-- +goose Up
-- In a condition, true and false match in any letter case. The groups that may use them check their members again.
UPDATE resource_group SET state = 'filling', filled_to = ''
WHERE state <> 'deleting' AND (LOWER(condition) LIKE '%metadata%true%' OR LOWER(condition) LIKE '%metadata%false%');
