-- Fills the first zone of a PowerDNS with 20,001 record sets on the lines CT, CU and default: those of h1 to h6666, and
-- of www, whose addresses are on loopback. They are Lua records as the plugin writes them.
WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 6666),
names(label, ct, cu, other) AS (
    SELECT 'www', '127.0.0.2', '127.0.0.3', '127.0.0.4'
    UNION ALL
    SELECT 'h' || n, printf('10.1.%d.%d', n / 256, n % 256), printf('10.2.%d.%d', n / 256, n % 256), '192.0.2.1' FROM numbers
)
INSERT INTO records (domain_id, name, type, content, ttl, prio, disabled, auth)
SELECT 1, label || '.' || (SELECT name FROM domains WHERE id = 1), 'LUA', printf(
    'A ";--[[portolan: CT 60 %s; CU 60 %s; default 60 %s]] if netmask({''198.51.100.0/24''}) then return {''%s''} end '
    || 'if netmask({''203.0.113.0/24''}) then return {''%s''} end return {''%s''}"',
    ct, cu, other, ct, cu, other
), 60, 0, 0, 1 FROM names;

-- Otherwise the server would go through all names after each change.
DELETE FROM domainmetadata WHERE kind = 'API-RECTIFY';
INSERT INTO domainmetadata (domain_id, kind, content) VALUES (1, 'API-RECTIFY', '0');

-- From now on, the table `written` has each name whose records are written, even with what they had.
CREATE TABLE written (name);
CREATE TRIGGER note_insert AFTER INSERT ON records WHEN new.type != 'SOA' BEGIN INSERT INTO written VALUES (new.name); END;
CREATE TRIGGER note_delete AFTER DELETE ON records WHEN old.type != 'SOA' BEGIN INSERT INTO written VALUES (old.name); END;
