//! What a quorum changes: the rows and objects of every cloud are in the same two stores.

use crate::inputs::{CloudInput, Inputs, Latency};

impl Inputs {
    /// Bills each request for a row, and each new object, on both of these clouds. A row is written to one after the
    /// other, and an object to both at once.
    pub fn replicate(&mut self, replicas: [usize; 2]) {
        let [first, second] = replicas.map(|cloud| self.clouds[cloud].clone());
        let (one, other) = (&first.prices, &second.prices);
        for CloudInput { prices, latency_from, latency_from_client, .. } in &mut self.clouds {
            prices.table_writes_per_million = one.table_writes_per_million + other.table_writes_per_million;
            prices.table_reads_per_million = one.table_reads_per_million + other.table_reads_per_million;
            prices.object_puts_per_million = one.object_puts_per_million + other.object_puts_per_million;
            // Exact for rows of one unit, and an upper bound for larger ones.
            prices.write_unit_bytes = one.write_unit_bytes.min(other.write_unit_bytes);
            prices.read_unit_bytes = one.read_unit_bytes.min(other.read_unit_bytes);
            for (from, own) in latency_from.iter_mut().enumerate() {
                through_both(own, first.latency_from[from], second.latency_from[from]);
            }
            through_both(latency_from_client, first.latency_from_client, second.latency_from_client);
        }
    }
}

fn through_both(own: &mut Latency, first: Latency, second: Latency) {
    (own.table_ms, own.object_ms) = (first.table_ms + second.table_ms, first.object_ms.max(second.object_ms));
}
