
-- Limits across runs. Only a program with a limit needs these tables. Times are milliseconds of the database's clock.

-- One row for each key in use, named `LIMIT/KEY`. Its lock orders all changes of the key.
create table if not exists jl.limit_keys (
  key bytea primary key,
  -- What the last caller has declared. The rate is that of a second.
  at_once int4,
  rate float8,
  burst float8,
  lease_ms int8 not null default 30000,
  -- How many rows it has in limit_permits, and the cost of those that are reservations.
  held int4 not null default 0,
  reserved float8 not null default 0,
  tokens float8,
  tokens_at int8,
  paused_until int8 not null default 0,
  -- No waiter has a lower rank. It is null if nobody waits.
  head int8,
  -- When time alone may change something.
  check_at int8 not null default 0
) with (fillfactor = 50, autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000);

-- The execution 0 is the reservation of a call that is invited. It has the `workers` of its waiter.
create table if not exists jl.limit_permits (
  call text collate "C",
  execution int8,
  key bytea not null,
  cost float8 not null,
  until int8 not null,
  workers text collate "C",
  primary key (call, execution)
) with (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000);

-- A waiter is an event that no poll meets. Its rank is its turn, less 2^52 for each step of its priority. `workers` is how the
-- reports of its version's workers begin.
create table if not exists jl.limit_waiters (
  call text collate "C" primary key,
  key bytea not null,
  rank int8 not null,
  id int8 generated always as identity,
  lane int8 not null,
  cost float8 not null,
  since int8 not null,
  workers text collate "C" not null,
  function text not null,
  envelope bytea not null,
  attempt int4 not null,
  lost int4 not null
) with (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000);

-- What operators have set, for `LIMIT` or for `LIMIT/KEY`.
create table if not exists jl.limit_rules (
  name bytea primary key,
  at_once int4,
  amount int8,
  period_ms int8,
  burst int8,
  is_paused bool not null default false
);

do $$ begin
  perform set_config('lock_timeout', '1s', true);
  if to_regclass('jl.limit_keys_due') is null then
    create index limit_keys_due on jl.limit_keys (check_at);
  end if;
  if to_regclass('jl.limit_permits_key') is null then
    create index limit_permits_key on jl.limit_permits (key);
  end if;
  if to_regclass('jl.limit_waiters_next') is null then
    create index limit_waiters_next on jl.limit_waiters (key, rank, id);
  end if;
  if to_regclass('jl.limit_waiters_lane') is null then
    create index limit_waiters_lane on jl.limit_waiters (lane, rank);
  end if;
end $$;

create or replace function jl.limit_is_served(workers text, now_ms int8) returns bool language plpgsql stable as $$
begin
  return exists (select from jl.rows where key > workers collate "C" || '/' and key < workers collate "C" || '0' and expires_at + 0 > now_ms);
end $$;

-- Locks the row of a key, and returns where it is. Under an old snapshot, the index leads through all versions of that row. So the
-- caller may say in a setting where it last was, and only the versions since then are read.
create or replace function jl.limit_lock(k bytea) returns tid language plpgsql as $$
declare
  hint tid := nullif(current_setting('jointlambda.key_row', true), '');
  place tid;
begin
  while hint is not null loop
    select ctid into place from jl.limit_keys where ctid = hint and key || '' = k for update;
    if found then return place; end if;
    exit when (hint::text::point)[0] >= pg_relation_size('jl.limit_keys') / current_setting('block_size')::int8;
    hint := nullif(currtid2('jl.limit_keys', hint), hint);
  end loop;
  loop
    select ctid into place from jl.limit_keys where key = k for update;
    if found then return place; end if;
    insert into jl.limit_keys (key) values (k) on conflict do nothing;
  end loop;
end $$;

-- Applies requests to a key, and then invites waiters while there is room. The arrays have one element for each request, whose kind is
-- `enter`, `invited`, `renew` or `leave`. Its `ms` is the lease, or for `leave` the pause of the key.
--
-- Workers of several releases share this function. So one that behaves differently gets another name.
create or replace function jl.limit_step(
  k bytea, declared_at_once int4, declared_rate float8, declared_burst float8,
  kinds text[], calls text[], executions int8[], ms int8[], costs float8[], priorities int4[], lanes int8[],
  versions text[], functions text[], envelopes bytea[], attempts int4[], losses int4[],
  out admitted int8[], out is_counted bool, out invited int4, out check_in_ms int8)
language plpgsql as $$
declare
  span constant int8 := 1::int8 << 52;
  -- After a release, the workers that have a reservation may be gone.
  used_within_ms constant int8 := 1000;
  two_days constant int8 := 172800000;
  place tid := jl.limit_lock(k);
  s jl.limit_keys;
  w record;
  now_ms int8; most int4; per_second float8; size float8; is_stopped bool;
  released float8; base int8; first int8; turn int8; soon int8; served text;
begin
  select * into s from jl.limit_keys where ctid = place;
  now_ms := extract(epoch from clock_timestamp()) * 1000;
  -- The clock was set back.
  if s.tokens_at > now_ms + two_days then
    update jl.limit_permits set until = least(until, now_ms + s.lease_ms) where key = k;
    s.paused_until := s.paused_until - (s.tokens_at - now_ms); s.tokens_at := now_ms; s.check_at := 0;
  end if;
  admitted := '{}';
  invited := 0;
  if kinds && '{enter,invited}' then
    s.at_once := declared_at_once; s.rate := declared_rate; s.burst := declared_burst;
  end if;
  select coalesce(own.at_once, common.at_once, s.at_once),
      coalesce(own.amount * 1000.0 / own.period_ms, common.amount * 1000.0 / common.period_ms, s.rate),
      coalesce(own.burst, common.burst, s.burst), own.is_paused is true or common.is_paused is true
    into most, per_second, size, is_stopped
    from (select) _ left join jl.limit_rules own on own.name = k
      left join jl.limit_rules common on common.name = substr(k, 1, position('/' in k) - 1);
  -- Without a rate these are null, and so is each comparison with them. A new bucket is full.
  size := case when per_second is not null then coalesce(size, per_second) end;
  s.tokens := least(size, s.tokens + per_second * greatest(now_ms - s.tokens_at, 0) / 1000);
  s.tokens_at := greatest(now_ms, s.tokens_at);
  is_counted := most is not null;

  if s.check_at <= now_ms then
    delete from jl.limit_permits where key = k and (until <= now_ms or execution = 0 and not jl.limit_is_served(workers, now_ms));
    select count(*), coalesce(sum(cost), 0), min(least(until, case when execution = 0 then now_ms + used_within_ms end))
      into s.held, s.reserved, s.check_at from jl.limit_permits where key = k;
  end if;

  for i in 1..cardinality(kinds) loop
    -- A renewal, or a repetition after a lost response.
    if kinds[i] <> 'leave' then
      update jl.limit_permits set until = now_ms + ms[i] where call = calls[i] and execution = executions[i];
      if found then admitted := admitted || executions[i]; end if;
      continue when found or kinds[i] = 'renew';
      s.lease_ms := ms[i];
    end if;
    -- `|| ''` keeps the planner from the index of keys.
    delete from jl.limit_permits where call = calls[i] and execution = 0 and key || '' = k returning cost into released;
    if found then s.held := s.held - 1; s.reserved := s.reserved - released; end if;
    if kinds[i] = 'leave' then
      delete from jl.limit_permits where call = calls[i] and execution = executions[i] and key || '' = k;
      if found then s.held := s.held - 1; end if;
      if ms[i] > 0 then s.paused_until := greatest(s.paused_until, now_ms + ms[i]); end if;
    elsif (s.head is null or released is not null or kinds[i] = 'invited') and not is_stopped and s.paused_until <= now_ms
        and (s.held < most) is not false and (s.tokens + 1e-9 >= s.reserved + least(costs[i], size)) is not false then
      s.tokens := s.tokens - costs[i];
      admitted := admitted || executions[i];
      if is_counted then
        insert into jl.limit_permits values (calls[i], executions[i], k, 0, now_ms + ms[i]);
        s.held := s.held + 1; s.check_at := least(s.check_at, now_ms + ms[i]);
      end if;
    else
      -- Its turn is that of the last in its lane, or else of the first in its priority, plus its cost. A call with a reservation stays first.
      base := -priorities[i] * span;
      select rank into first from jl.limit_waiters
        where s.head is not null and key = k and rank >= greatest(base, s.head) and rank < base + span order by rank, id limit 1;
      -- An empty line begins later each time. Under an old snapshot, the index still has all who have left it.
      first := coalesce(first, case when s.head between base and base + span - 1 then s.head end, base + span / 2 + now_ms * 100);
      select rank into turn from jl.limit_waiters where lane = lanes[i] and rank >= first and rank < base + span order by rank desc limit 1;
      turn := case when released is not null then first - 1 else coalesce(turn, first) + least(greatest(costs[i], 1), 1e6)::int8 end;
      insert into jl.limit_waiters (call, key, rank, lane, cost, since, workers, function, envelope, attempt, lost)
        values (calls[i], k, turn, lanes[i], costs[i], now_ms, versions[i], functions[i], envelopes[i], attempts[i], losses[i])
        on conflict do nothing;
      s.head := least(s.head, turn);
    end if;
  end loop;

  for examined in 0..256 loop
    exit when s.head is null or is_stopped or s.held >= most;
    if s.paused_until > now_ms or examined = 256 then soon := greatest(s.paused_until, now_ms); exit; end if;
    select call, rank, cost, workers into w from jl.limit_waiters where key = k and rank >= s.head order by rank, id limit 1;
    s.head := w.rank;
    exit when not found;
    if s.tokens + 1e-9 < s.reserved + least(w.cost, size) then
      -- If reservations fill the bucket, no time helps. Their calls make the next step.
      if s.reserved + least(w.cost, size) <= size + 1e-9 then
        soon := now_ms + least(greatest(ceil((s.reserved + least(w.cost, size) - s.tokens) * 1000 / per_second), 20), s.lease_ms)::int8;
      end if;
      exit;
    end if;
    with waiter as (delete from jl.limit_waiters where call = w.call returning *)
      insert into jl.events (function, envelope, attempt, lost) select function, envelope, attempt, lost from waiter;
    -- A cancellation removes waiters without the lock of their key.
    continue when not found;
    invited := invited + 1;
    -- A version without workers would leave its permit idle. Its event waits in the queue, and asks again.
    if w.workers is distinct from served then
      continue when not jl.limit_is_served(w.workers, now_ms);
      served := w.workers;
    end if;
    insert into jl.limit_permits values (w.call, 0, k, w.cost, now_ms + s.lease_ms, w.workers) on conflict do nothing;
    if found then s.held := s.held + 1; s.reserved := s.reserved + w.cost; end if;
    s.check_at := least(s.check_at, now_ms + used_within_ms);
  end loop;

  s.check_at := least(s.check_at, soon, now_ms + s.lease_ms);
  check_in_ms := s.check_at - now_ms;
  if cardinality(kinds) = 0 and s.held = 0 and s.head is null and s.paused_until <= now_ms and (s.tokens >= size) is not false then
    delete from jl.limit_keys where ctid = place;
  else
    update jl.limit_keys set at_once = s.at_once, rate = s.rate, burst = s.burst, lease_ms = s.lease_ms, held = s.held,
      reserved = case when s.held > 0 then s.reserved else 0 end, tokens = s.tokens, tokens_at = s.tokens_at,
      paused_until = s.paused_until, head = s.head, check_at = s.check_at
    where ctid = place returning ctid into place;
    perform set_config('jointlambda.key_row', place::text, true);
  end if;
end $$;
