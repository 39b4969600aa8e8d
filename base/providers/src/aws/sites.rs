//! The locations and prices of AWS's commercial regions.

use super::PRICES;
use crate::{Prices, Site};

/// Source of the prices: AWS's price feed (`b0.p.awsstatic.com/pricing/2.0/meteredUnitMaps`), as published on
/// 2025-12-02 for Lambda (x86) and S3 (Standard), and on 2025-08-28 for DynamoDB (on demand) and data
/// transfer. All are those of the first tier. A location is the city or country that AWS names for the region.
pub(super) const SITES: &[Site] = &[
    site("af-south-1", (-34, 18), [22.1, 0.27, 0.84, 0.168, 6.0, 0.4, 0.154]), // Cape Town
    site("ap-east-1", (22, 114), [22.92, 0.28, 0.785, 0.155, 5.0, 0.4, 0.12]), // Hong Kong
    site("ap-east-2", (25, 122), [15.0, 0.18, 0.6435, 0.1282, 4.23, 0.333, 0.1083]), // Taipei
    site("ap-northeast-1", (36, 140), [16.6667, 0.2, 0.715, 0.1425, 4.7, 0.37, 0.114]), // Tokyo
    site("ap-northeast-2", (38, 127), [16.6667, 0.2, 0.68, 0.1355, 4.5, 0.35, 0.126]), // Seoul
    site("ap-northeast-3", (35, 136), [16.6667, 0.2, 0.715, 0.1425, 4.7, 0.37, 0.114]), // Osaka
    site("ap-south-1", (19, 73), [16.6667, 0.2, 0.71, 0.1425, 5.0, 0.4, 0.1093]), // Mumbai
    site("ap-south-2", (17, 78), [16.6667, 0.2, 0.71, 0.1425, 5.0, 0.4, 0.1093]), // Hyderabad
    site("ap-southeast-1", (1, 104), [16.6667, 0.2, 0.71, 0.1425, 5.0, 0.4, 0.12]), // Singapore
    site("ap-southeast-2", (-34, 151), [16.6667, 0.2, 0.71, 0.1425, 5.5, 0.44, 0.114]), // Sydney
    site("ap-southeast-3", (-6, 107), [16.6667, 0.2, 0.71, 0.1425, 5.0, 0.4, 0.132]), // Jakarta
    site("ap-southeast-4", (-38, 145), [16.6667, 0.2, 0.71, 0.1425, 5.5, 0.44, 0.114]), // Melbourne
    site("ap-southeast-5", (3, 102), [15.0, 0.18, 0.64, 0.1285, 4.5, 0.36, 0.108]), // Malaysia
    site("ap-southeast-6", (-37, 175), [17.5, 0.21, 0.7455, 0.1496, 5.775, 0.462, 0.114]), // New Zealand
    site("ap-southeast-7", (14, 101), [15.0, 0.18, 0.64, 0.1285, 4.5, 0.36, 0.108]), // Thailand
    site("ca-central-1", (46, -74), [16.6667, 0.2, 0.6875, 0.1375, 5.5, 0.44, 0.09]), // Montreal
    site("ca-west-1", (51, -114), [16.6667, 0.2, 0.6875, 0.1375, 5.5, 0.44, 0.09]), // Calgary
    site("eu-central-1", (50, 9), [16.6667, 0.2, 0.7625, 0.1525, 5.4, 0.43, 0.09]), // Frankfurt
    site("eu-central-2", (47, 9), [18.3334, 0.22, 0.835, 0.168, 5.4, 0.43, 0.09]), // Zurich
    site("eu-north-1", (59, 18), [16.6667, 0.2, 0.67, 0.1345, 5.0, 0.4, 0.09]), // Stockholm
    site("eu-south-1", (45, 9), [19.5172, 0.23, 0.74, 0.1485, 5.3, 0.4, 0.09]), // Milan
    site("eu-south-2", (42, -1), [16.6667, 0.2, 0.705, 0.1415, 5.3, 0.4, 0.09]), // Spain
    site("eu-west-1", (53, -6), [16.6667, 0.2, 0.705, 0.1415, 5.0, 0.4, 0.09]), // Ireland
    site("eu-west-2", (52, 0), [16.6667, 0.2, 0.7423, 0.1487, 5.3, 0.42, 0.09]), // London
    site("eu-west-3", (49, 2), [16.6667, 0.2, 0.7423, 0.1487, 5.3, 0.42, 0.09]), // Paris
    site("il-central-1", (32, 35), [17.5, 0.21, 0.85, 0.17, 5.5, 0.44, 0.11]), // Tel Aviv
    site("me-central-1", (25, 55), [20.6667, 0.25, 0.7755, 0.1555, 5.5, 0.44, 0.11]), // UAE
    site("me-south-1", (26, 51), [20.6667, 0.25, 0.775, 0.1555, 5.5, 0.44, 0.117]), // Bahrain
    site("mx-central-1", (21, -100), [17.5, 0.21, 0.655, 0.1315, 5.25, 0.42, 0.09]), // Mexico
    site("sa-east-1", (-24, -47), [16.6667, 0.2, 0.9375, 0.1875, 7.0, 0.56, 0.15]), // São Paulo
    site("us-east-1", (39, -77), [16.6667, 0.2, 0.625, 0.125, 5.0, 0.4, 0.09]), // Virginia
    site("us-east-2", (40, -83), [16.6667, 0.2, 0.625, 0.125, 5.0, 0.4, 0.09]), // Ohio
    site("us-west-1", (37, -122), [16.6667, 0.2, 0.695, 0.1395, 5.5, 0.44, 0.09]), // California
    site("us-west-2", (46, -120), [16.6667, 0.2, 0.625, 0.125, 5.0, 0.4, 0.09]), // Oregon
];

/// The prices are in USD: of a million GB-seconds, invocations, write units, read units, object writes and
/// object reads, and of a GB to the internet.
const fn site(region: &'static str, degrees: (i16, i16), prices: [f64; 7]) -> Site {
    let [gb_seconds, invocations, writes, reads, puts, gets, egress_gb] = prices;
    let prices = Prices {
        gb_second: gb_seconds / 1e6,
        invocations_per_million: invocations,
        table_writes_per_million: writes,
        table_reads_per_million: reads,
        object_puts_per_million: puts,
        object_gets_per_million: gets,
        egress_gb,
        ..PRICES
    };
    Site { region, degrees, prices }
}
