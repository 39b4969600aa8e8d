//! The workers of the tutorial.

jointlambda::serve!(orders::orders::Order, server);
