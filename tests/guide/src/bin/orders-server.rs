//! The workers of the tutorial.

jointlambda::serve!(orders::Orders, server);
