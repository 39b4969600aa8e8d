
-- Indexes for lists of runs. Without them, lists read all runs. For a large table in use, `doctor` prints statements that block no writes.
--
-- They read the stored MessagePack, and so cover the runs of earlier releases: the letter of the end in slot 0, and the bytes
-- from the start of the key. Their conditions are odd, so that no other statement is planned with them.
create or replace function jl.run_end(ids int8[], slots bytea[]) returns bytea language sql immutable parallel safe as $$
  select coalesce(substr(btrim(substr(slots[array_position(ids, 0::int8)], 3, 3), '\x81a1'), 1, 1), 'o') $$;
create or replace function jl.run_key(body bytea) returns bytea language sql immutable parallel safe as $$
  select substr(body, case substr(body, 12, 1) when '\xd9' then 14 when '\xda' then 15 else 13 end, 48) $$;
do $$ begin
  perform set_config('lock_timeout', '1s', true);
  if to_regclass('jl.rows_started') is null then
    create index rows_started on jl.rows (left(shard, -1), jl.run_end(slot_ids, slot_values), inc, jl.run_key(body))
      where inc + 0 is not null;
  end if;
  if to_regclass('jl.rows_keys') is null then
    create index rows_keys on jl.rows (jl.run_key(body)) where inc - 0 is not null;
  end if;
end $$;
