#!/usr/bin/env bash
# The body of `./tkv measure sql`. Its argument is TiDB's port.
set -euo pipefail

port=$1
sql() { mysql --host 127.0.0.1 --port "$port" --user root --skip-column-names "$@"; }
oltp() { sysbench --mysql-host=127.0.0.1 --mysql-port="$port" --mysql-user=root --mysql-db=sqlbench --table-size=100000 "$@"; }
median() { sort -n | sed -n 2p; }

load() {
  sql -e "CREATE DATABASE sqlbench; USE sqlbench;
    CREATE TABLE sales (id BIGINT PRIMARY KEY, shop INT, price DECIMAL(10, 2), sold DATE, note VARCHAR(40))"
  for ((first = 0; first < 1000000; first += 10000)); do
    echo "INSERT INTO sales WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 99)
      SELECT id, CRC32(id) % 100, id % 9973 / 100, DATE '2020-01-01' + INTERVAL id % 1000 DAY, MD5(id)
      FROM (SELECT $first + 100 * a.i + b.i AS id FROM n a, n b) ids;"
  done | sql sqlbench
  oltp oltp_read_write prepare >/dev/null
  sql sqlbench -e "ANALYZE TABLE sales, sbtest1"
}

# milliseconds SETUP QUERY: prints the mean time of three runs of the query.
milliseconds() {
  sql <<<"$1"
  sql sqlbench -e "SET @began = NOW(6); $2; $2; $2; SELECT TIMESTAMPDIFF(MICROSECOND, @began, NOW(6)) DIV 3000" | tail -1
}

reload="ADMIN RELOAD expr_pushdown_blacklist"
push_down="DELETE FROM mysql.expr_pushdown_blacklist WHERE reason = 'bench'; $reload"
scans_only="INSERT INTO mysql.expr_pushdown_blacklist VALUES
  ('count', 'tikv', 'bench'), ('sum', 'tikv', 'bench'), ('lt', 'tikv', 'bench'), ('ge', 'tikv', 'bench'); $reload"
existing=$(sql -e "SHOW DATABASES LIKE 'sqlbench'")
[ -n "$existing" ] || load
trap 'sql <<<"$push_down"' EXIT

for query in "SELECT COUNT(*) FROM sales" "SELECT SUM(price) FROM sales WHERE shop < 50 AND sold >= '2021-01-01'"; do
  with= without=
  for _ in 1 2 3; do
    without+=$(milliseconds "$scans_only" "$query")$'\n'
    with+=$(milliseconds "$push_down" "$query")$'\n'
  done
  echo "$query: $(printf %s "$with" | median) ms with push-down, $(printf %s "$without" | median) ms without"
done

for workload in oltp_point_select oltp_read_only oltp_read_write; do
  for _ in 1 2 3; do
    oltp $workload --threads=16 --time=10 --rand-type=uniform run | tr -d '(' \
      | awk '/transactions:/ { rate = $3 } /95th/ { print rate " transactions per second, p95 " $3 " ms" }'
  done | median | sed "s/^/$workload: /"
done
