-- Writes or checks the keys PREFIX1 to PREFIXn of one slot. Their types take turns, and their elements follow from their names.
-- KEYS: the prefix. ARGV: 'write' or 'check', n, the elements of a key, the padding of an element in bytes, and the types.
-- A check returns a letter for each key: w (whole), d (damaged: it lacks elements, or has wrong ones) or m (missing).
local call = redis.call

-- Adds elements with few commands. If `is_numbered`, the position of each goes before it, as its field or score.
local function adder(command, is_numbered)
  return function(key, elements)
    local arguments = {}
    for at, element in ipairs(elements) do
      if is_numbered then arguments[#arguments + 1] = at end
      arguments[#arguments + 1] = element
      if #arguments >= 1000 or at == #elements then
        call(command, key, unpack(arguments))
        arguments = {}
      end
    end
  end
end

local function are_same(found, elements)
  local has = {}
  for _, element in ipairs(found) do has[element] = true end
  for _, element in ipairs(elements) do
    if not has[element] then return false end
  end
  return #found == #elements
end

local function lister(command, ...)
  local range = {...}
  return function(key, elements) return are_same(call(command, key, unpack(range)), elements) end
end

-- For each type: how it is written, and whether it is whole.
local types = {
  hash = {adder('HSET', true), lister('HVALS')},
  list = {adder('RPUSH'), lister('LRANGE', 0, -1)},
  set = {adder('SADD'), lister('SMEMBERS')},
  zset = {adder('ZADD', true), lister('ZRANGE', 0, -1)},
  string = {
    function(key, elements) call('SET', key, table.concat(elements)) end,
    function(key, elements) return call('GET', key) == table.concat(elements) end,
  },
  stream = {
    function(key, elements)
      for at, element in ipairs(elements) do call('XADD', key, at .. '-1', 'element', element) end
    end,
    function(key, elements)
      local found = {}
      for at, entry in ipairs(call('XRANGE', key, '-', '+')) do found[at] = entry[2][2] end
      return are_same(found, elements)
    end,
  },
  hyperloglog = {
    adder('PFADD'),
    -- Two elements may share a register.
    function(key, elements) return call('PFCOUNT', key) >= #elements - 1 end,
  },
  bloom = {
    adder('BF.MADD'),
    function(key, elements)
      for _, element in ipairs(elements) do
        if call('BF.EXISTS', key, element) ~= 1 then return false end
      end
      return true
    end,
  },
  json = {
    function(key, elements) call('JSON.SET', key, '$', cjson.encode(elements)) end,
    function(key, elements) return are_same(cjson.decode(call('JSON.GET', key)), elements) end,
  },
}

local padding, letters = string.rep('x', tonumber(ARGV[4])), {}
for number = 1, tonumber(ARGV[2]) do
  local key, elements = KEYS[1] .. number, {}
  local write, is_whole = unpack(types[ARGV[5 + (number - 1) % (#ARGV - 4)]])
  for at = 1, tonumber(ARGV[3]) do elements[at] = key .. ':' .. at .. padding end
  if ARGV[1] == 'write' then
    write(key, elements)
  elseif call('EXISTS', key) == 0 then
    letters[number] = 'm'
  else
    local has_answered, verdict = pcall(is_whole, key, elements)
    letters[number] = has_answered and verdict and 'w' or 'd'
  end
end
return table.concat(letters)
