-- What jointlambda keeps in PostgreSQL: rows, objects and events of all workflows on this server, in the schema `jl`.
--
-- A program that may create schemas runs this by itself when it starts. Where it may not, an owner runs it once, and again after
-- an update of jointlambda, which a program then asks for. Each statement may be run again. To let a role run workflows:
--
--     grant usage on schema jl to ROLE;
--     grant select, insert, update, delete on all tables in schema jl to ROLE;

create schema if not exists jl;

-- One row for each outcome, join and run. Slots are arrays in their row: the condition of an update sees the newest version of
-- that row, and of no other.
create table if not exists jl.rows (
  key text collate "C" primary key,
  inc int8,
  shard text,
  check_at int8,
  looked_at int8,
  body bytea,
  slot_ids int8[] not null default '{}',
  slot_values bytea[] not null default '{}',
  slot_numbers int4[] not null default '{}',
  filled int4 not null default 0,
  ok int4 not null default 0,
  added int4 not null default 0,
  bytes int4 not null,
  expires_at int8 not null
);

create table if not exists jl.objects (
  key text collate "C" primary key,
  bytes bytea not null,
  put_at timestamptz not null default clock_timestamp()
);

-- The functions that programs have registered: no others are invoked. `objects_ms` is how long objects of their runs may be needed.
create table if not exists jl.functions (name text primary key, objects_ms int8 not null);

-- `attempt` counts deliveries that failed with an answer, `lost` those whose process ended without one. While an event is
-- `leased`, `visible_at` is when its lease runs out.
create table if not exists jl.events (
  id int8 generated always as identity primary key,
  function text not null,
  envelope bytea not null,
  attempt int4 not null default 0,
  lost int4 not null default 0,
  leased bool not null default false,
  cause text,
  why text,
  visible_at timestamptz not null default clock_timestamp(),
  due_at timestamptz not null default clock_timestamp()
) with (autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000);

-- These statements lock their tables, even with `if not exists`. All runs would wait behind one that waits for a dump.
do $$ begin
  perform set_config('lock_timeout', '1s', true);
  if to_regclass('jl.rows_due') is null then
    create index rows_due on jl.rows (shard, check_at, key) where check_at is not null;
  end if;
  if to_regclass('jl.rows_expiry') is null then
    create index rows_expiry on jl.rows (expires_at);
  end if;
  if to_regclass('jl.rows_runs') is null then
    create index rows_runs on jl.rows (key) where strpos(key, '/') = 0;
  end if;
  if to_regclass('jl.objects_expiry') is null then
    create index objects_expiry on jl.objects (put_at);
  end if;
  if to_regclass('jl.events_next') is null then
    create index events_next on jl.events (function, visible_at);
  end if;
  if (select attstorage from pg_attribute where attrelid = 'jl.objects'::regclass and attname = 'bytes') <> 'e' then
    alter table jl.objects alter column bytes set storage external;
  end if;
  if (select attstorage from pg_attribute where attrelid = 'jl.events'::regclass and attname = 'envelope') <> 'e' then
    alter table jl.events alter column envelope set storage external;
  end if;
end $$;

create table if not exists jl.version (version int4 primary key);
insert into jl.version values (1) on conflict do nothing;
