//! Corner cases of the language, in which names, liveness, order of evaluation or jumps are easy to get
//! wrong.

shape! {
    assigned_late_in_glue: AssignedLate(0, 1, 5) {
        #[workflow]
        async fn assigned_late(x: u64) -> (u64, u64, String, u64) {
            let a;
            let (b, c);
            let text;
            let y = double(x).await;
            if y > 4 { a = 1 } else { a = y }
            (b, c) = (add(a, y).await, "c".to_owned());
            let z = double(y).await;
            match z {
                0 => text = "none".to_owned(),
                n if n > 4 => { text = format!("{n}"); }
                _ => {
                    let inner = c.clone();
                    text = inner + "!";
                }
            }
            let d;
            loop {
                d = z + 1;
                break;
            }
            (a + add(z, 1).await, b, text + &c, d)
        }
    }
}

shape! {
    assigned_late_in_loops: LateLoops(0, 1, 4) {
        #[workflow]
        async fn late_loops(n: u64) -> Vec<u64> {
            let mut out = vec![];
            let mut last;
            let mut i = 0;
            while i < n {
                let turn;
                let y = double(i).await;
                if y % 4 == 0 {
                    last = y;
                    turn = 1;
                } else {
                    last = add(y, 1).await;
                    turn = 2;
                }
                let z = add(last, turn).await;
                out.push(z + last);
                i += 1;
            }
            out
        }
    }
}

shape! {
    moved_and_reassigned: Reassigned(0, 1, 2) {
        #[workflow]
        async fn reassigned(x: u64) -> (String, u64) {
            let mut text = "start".to_owned();
            for i in 0..x + 1 {
                if i % 2 == 0 {
                    let n = len(text).await;
                    text = format!("after {n}");
                } else {
                    let n = double(i).await;
                    drop(text);
                    text = n.to_string();
                }
            }
            let gone = text;
            text = String::from("new");
            let n = len(gone).await;
            (text, n)
        }

        #[function(on = AWS)]
        async fn len(text: String) -> u64 { text.len() as u64 }
    }
}

shape! {
    names_of_many_scopes: ManyScopes(0, 1, 7) {
        #[workflow]
        #[expect(non_snake_case, reason = "odd names are what is tried here")]
        async fn many_scopes(x: u64) -> Vec<String> {
            let mut out = vec![];
            if x > 0 {
                let total = double(x).await;
                let n = total + 1;
                out.push(format!("{total} {n}"));
            }
            // Here `total` is a function, and `n` is not a variable.
            out.push(total(3).to_string());
            out.push(matches!(Some(x), Some(n) if n > 3).to_string());
            {
                let total = add(x, 1).await;
                let other = total;
                out.push(other.to_string());
            }
            let x__2 = total(4);
            let x = double(x).await;
            let __t1 = x + x__2;
            let __m = double(x).await;
            let __v0 = add(__t1, __m).await;
            let glue = __v0;
            out.push(format!("{x} {x__2} {__t1} {__m} {glue}"));
            out.push(glue.to_string());
            out
        }

        fn total(x: u64) -> u64 { x * 100 }
    }
}

shape! {
    shadowing_in_format_strings: Formats(3) {
        #[workflow]
        async fn formats(x: u64) -> Vec<String> {
            let width = 3;
            let mut out = vec![format!("{x:>width$}")];
            let x = double(x).await;
            let width = double(4).await as usize;
            out.push(format!("{x:>width$} {{x}} {0:<width$.width$}|", "text"));
            out.push(format!(r#"raw "{x}" {{x}}"#));
            out.push(format!("{y} {x}", y = x + 1));
            let y = double(x).await;
            let y = y.to_string();
            out.push(format!("{y} {x}", y = x + 2));
            out.push(format!("{y:?} {z}", z = double(9).await));
            out.extend(["{x}".to_owned(), vec!["{y}"].concat(), vec!["{x}"; 2].concat(), concat!("{", "x}").to_owned()]);
            assert!(double(1).await == 2, "{y} {x:width$}");
            assert_eq!(double(1).await, 2, "{y} {x:width$}");
            assert_eq!("{x}".len(), 3, "{x}");
            let mut text = String::new();
            {
                use std::fmt::Write as _;
                write!(text, "{y} {}", double(x).await).unwrap();
                writeln!(text, "{y:>width$}").unwrap();
            }
            out.push(text);
            out
        }
    }
}

shape! {
    shadowing_in_literals_and_patterns: Literals(3, 30) {
        #[workflow]
        async fn literals(x: u64) -> Vec<Pair> {
            let y = double(x).await;
            let mut out = vec![Pair { x, y }];
            let x = add(x, 1).await;
            out.push(Pair { x, y: 2 });
            let y = double(y).await;
            out.extend(vec![Pair { x, y }, Pair { x: y, y: x }, Pair { x: 7, ..Pair { x, y } }]);
            let Pair { x, y: z } = Pair { x: y, y: x };
            let Wrap(y, ..) = Wrap(z, x);
            out.push(Pair { x, y });
            for Pair { x, y } in out.clone() {
                if let Pair { x: 4, y } | Pair { x: y @ 5.., .. } = (Pair { x: y, y: x }) {
                    let x = add(y, 1).await;
                    out.push(Pair { x, y });
                }
            }
            match (Pair { x, y }) {
                Pair { x: LIMIT, y } => out.push(Pair { x: y, y }),
                Pair { x: x @ (1..=6 | 60), y } | Pair { x: y, y: x } if x < FIFTY => {
                    out.push(Pair { x: double(x).await, y });
                }
                Pair { x, .. } => out.push(Pair { x: double(x).await, y: 0 }),
            }
            out
        }

        const LIMIT: u64 = 12;
        static FIFTY: u64 = 50;

        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        struct Pair { x: u64, y: u64 }
        struct Wrap(u64, u64);
    }
}

shape! {
    raw_names: RawNames(3) {
        #[workflow]
        async fn raw_names(r#type: u64) -> (u64, String) {
            let r#match = r#loop(r#type).await;
            let r#type = add(r#type, r#match).await;
            let text = format!("{type} {match}");
            let other = Raw { r#type, r#loop: r#match };
            let Raw { r#type, r#loop } = other;
            let sum = double(r#type).await;
            (sum + r#loop + r#type, format!("{text} {} {sum}", r#type))
        }

        struct Raw { r#type: u64, r#loop: u64 }

        #[function(on = AWS)]
        async fn r#loop(r#in: u64) -> u64 { r#in + 1 }
    }
}

shape! {
    upper_case_variables: Upper(3) {
        #[workflow]
        #[expect(non_snake_case, reason = "odd names are what is tried here")]
        async fn upper(N: u64) -> u64 {
            let M = double(N).await;
            let K: u64 = add(M, N).await;
            let (A, B) = (double(K).await, M);
            add(A, K + N + B).await
        }
    }
}
